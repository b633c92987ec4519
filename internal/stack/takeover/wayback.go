package takeover

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// WayBack returns the commands that undo a takeover.
func WayBack(stack string, p api.ComposeProject) string {
	return fmt.Sprintf("To go back, run 'miniswarm stack rm --wait %s', then the command that it prints: normally %s. "+
		"If volumes have moved, move them back first.", stack, composeCommand(p, "start"))
}

// HowToStart says what to do with a project that was restored. A node of 0.9 restores "always" too.
func HowToStart(p api.ComposeProject) string {
	text := fmt.Sprintf("To go back to Docker Compose, run %s, with any other files and profiles that you use.",
		composeCommand(p, "start"))
	if slices.ContainsFunc(p.Containers, func(c api.ComposeContainer) bool { return c.StartsAtBoot }) {
		text += " Its containers with 'restart: always' also start at the next boot, unless you remove them or " +
			"deploy the stack again."
	}
	return text
}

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

// HowToRecreate says what to do with a project that was not restored.
func HowToRecreate(stack string, p api.ComposeProject) string {
	return fmt.Sprintf("%s was not restored. To go back to it, run 'miniswarm stack rm --wait %s' again, as an "+
		"administrator. After a takeover by 0.8, move any moved volumes back, and run %s instead, with the files that "+
		"you usually give Compose. That deletes what the containers wrote outside their mounts.",
		Title(p), stack, composeCommand(p, "up -d --force-recreate"))
}

// composeCommand quotes a command for the project, and says where to run it. It names even a default file, because
// Compose would otherwise add an override.
func composeCommand(p api.ComposeProject, command string) string {
	flags := repeatFlag("-f", relativeTo(p.Dir, p.Files)) + repeatFlag("--env-file", relativeTo(p.Dir, p.EnvFiles))
	if p.Name != path.Base(p.Dir) {
		flags = repeatFlag("-p", []string{p.Name}) + flags
	}
	return fmt.Sprintf("'docker compose%s %s' in %s on %s",
		flags, command, cmp.Or(p.Dir, "the project's directory"), p.Node)
}

// CheckRestore returns an error if the project's containers would start beside the stack, or on outdated data.
func CheckRestore(p api.ComposeProject, req ReturnRequest) error {
	if len(req.Remaining) > 0 {
		return fmt.Errorf("the stack still has service %s", req.Remaining[0])
	}
	if moved := req.MovedData(p.Containers...); len(moved) > 0 {
		return fmt.Errorf("its data has moved to %s, so DO NOT start it yet; deploy the stack again, and bring back %s "+
			"with 'miniswarm volume move'", req.Moved[moved[0]], strings.Join(moved, ", "))
	}
	for _, c := range p.Containers {
		for _, m := range c.Mounts {
			if m.Lent {
				return fmt.Errorf("the anonymous volume %s of %s has not been returned yet", m.Target, c.Service)
			}
		}
	}
	return nil
}

// MovedData returns the containers' writable volumes that are on another node now.
func (req ReturnRequest) MovedData(containers ...api.ComposeContainer) (moved []string) {
	for _, c := range containers {
		for _, m := range c.Mounts {
			for _, volume := range volumesWith(req.Stack, m) {
				if req.Moved[volume] != "" && !m.ReadOnly && !slices.Contains(moved, volume) {
					moved = append(moved, volume)
				}
			}
		}
	}
	return moved
}

// volumesWith returns the names under which the cluster may have moved a mount's data.
func volumesWith(stack string, m api.ComposeMount) (names []string) {
	if !path.IsAbs(m.Source) {
		return []string{m.Source}
	}
	for _, dir := range hostdata.Enclosing(m.Source) {
		names = append(names, hostdata.Name(stack, dir))
	}
	return names
}

// WritesData reports whether a container has a mount whose contents another image could have converted.
func WritesData(c api.ComposeContainer) bool {
	return slices.ContainsFunc(c.Mounts, func(m api.ComposeMount) bool {
		if m.Anonymous {
			return isLendable(m)
		}
		return !m.ReadOnly && !isSystemPath(m) && !isConfigFile(m)
	})
}

// planUndoRestore lets a removed stack be deployed again without --take-over, if nobody has used the way back. It
// returns the projects as they will be then.
func (d *decider) planUndoRestore() []api.ComposeProject {
	i := slices.IndexFunc(d.Projects, func(p api.ComposeProject) bool { return p.RestoredBy == d.Stack })
	if d.Requested || i < 0 {
		return d.Projects
	}
	projects := slices.Clone(d.Projects)
	p := &projects[i]
	d.UndoesRestore, d.Steps = true, api.TakeOverRequest{NodeID: p.NodeID, Project: p.Name}
	d.planNetworks(*p)
	p.Networks, p.Containers = nil, slices.Clone(p.Containers)
	for i := range p.Containers {
		p.Containers[i].StartsAtBoot = false
	}
	return projects
}
