package compose

import (
	"slices"
	"strings"

	model "github.com/compose-spec/compose-go/v2/types"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file maps Compose's restart key to Swarm's restart policy. Without a policy, Docker Compose runs a container
// once, but Swarm restarts it after every exit. So the file also detects likely init steps: services, such as
// migrations, that are meant to run once.

// readRestart gives Compose's ways to write a restart policy the meaning that they have there, and notes it.
func (c *service) readRestart() {
	policy := c.Deploy.RestartPolicy
	if policy != nil && isAlways(policy.Condition) {
		policy.Condition = "any"
	}
	text := readAsPolicy + strings.Replace(c.Restart, ":", ", max_attempts: ", 1)
	switch {
	case c.Restart == "":
		return
	case policy != nil:
		text = "ignored: deploy.restart_policy is set"
	case isAlways(c.Restart):
		text = restartsAnyTime
	case c.Restart == "no":
		c.Deploy.RestartPolicy = &model.RestartPolicy{Condition: "none"}
		text = neverRestarts
	}
	c.stack.note(c.at("restart"), text)
}

func isAlways(restart string) bool { return restart == "always" || restart == "unless-stopped" }

// mayRunOnce reports whether a service has no restart setting, so that Compose runs it once, and no port or domain.
func (c *service) mayRunOnce() bool {
	serves := len(c.Ports) > 0 || c.raw["expose"] != nil || cluster.HasDomain(c.Deploy.Labels) ||
		cluster.HasDomain(c.Labels)
	return c.Restart == "" && c.Deploy.RestartPolicy == nil && !serves
}

// MayBeInit reports whether the service with that key gets [cluster.LabelMaybeInit]. A file without restart and
// depends_on may have been written for Swarm, and then relies on restarts after every exit.
func MayBeInit(s *Stack, key string) bool {
	c := s.services[key]
	isSingle := (c.Deploy.Mode == "" || c.Deploy.Mode == "replicated") && orZero(c.Deploy.Replicas) <= 1
	isChecked := c.HealthCheck != nil && !c.HealthCheck.Disable && !slices.Equal(c.HealthCheck.Test, []string{"NONE"})
	isForCompose := false
	for _, other := range s.services {
		isForCompose = isForCompose || other.Restart != "" || len(other.DependsOn) > 0
		isChecked = isChecked || Condition(other.DependsOn[key].Condition) == Healthy
	}
	// On the host's network, the node cannot tell the container's ports from its own.
	return isForCompose && c.mayRunOnce() && isSingle && !isChecked && c.NetworkMode != "host"
}

// InitStepAdvice returns what to tell the user once the service with that key is restarted after an exit with 0. The
// result is "" for a service that has a setting, or that the file shows to be a server.
func InitStepAdvice(s *Stack, key string) string {
	c := s.services[key]
	if !c.mayRunOnce() {
		return ""
	}
	return c.at().error(`exited with code 0 and is started again, unlike under Docker Compose; ` +
		`if it should run once, set restart: "no"`).Error()
}
