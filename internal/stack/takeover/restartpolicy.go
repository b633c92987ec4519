package takeover

import (
	"fmt"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/internal/api"
)

// This file has the restart policies of Compose's containers, which must not start beside the stack.

// DormantPolicy returns the closest restart policy with which a stopped container stays stopped at a boot. The engine
// then starts those with "always", those with "on-failure" and a nonzero exit code, and those with "unless-stopped"
// that nobody has stopped, such as one that has failed to start.
func DormantPolicy(policy container.RestartPolicy, state container.State) container.RestartPolicy {
	hasFailedToStart := state.Error != ""
	switch {
	case hasFailedToStart, policy.IsOnFailure() && state.ExitCode != 0:
		return container.RestartPolicy{Name: container.RestartPolicyDisabled}
	case policy.IsAlways():
		return container.RestartPolicy{Name: container.RestartPolicyUnlessStopped}
	}
	return policy
}

// HowToRestorePolicy is for a container whose restart policy stays off.
func HowToRestorePolicy(c api.ComposeContainer, policy container.RestartPolicy) string {
	value := string(policy.Name)
	if policy.MaximumRetryCount > 0 {
		value += fmt.Sprint(":", policy.MaximumRetryCount)
	}
	return fmt.Sprintf("The restart policy of container %s stays off, or it would start at the next boot. "+
		"If you go back to it, run 'docker update --restart %s %[1]s'.", c.Name, value)
}
