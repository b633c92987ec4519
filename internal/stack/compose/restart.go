package compose

import (
	"strings"

	model "github.com/compose-spec/compose-go/v2/types"

	"github.com/miniswarm/miniswarm/cluster"
)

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

// InitStepAdvice returns what to tell the user once the service with that key has exited with 0. Compose runs a service
// without a restart setting once; a cluster keeps Swarm's default, so that a server survives its node. The result is ""
// for a service that has a setting, or that the file shows to be a server.
func InitStepAdvice(s *Stack, key string) string {
	c := s.services[key]
	serves := len(c.Ports) > 0 || c.raw["expose"] != nil || cluster.HasDomain(c.Deploy.Labels)
	if c.Restart != "" || c.Deploy.RestartPolicy != nil || serves {
		return ""
	}
	return c.at().error(`exited with code 0 and is started again, unlike under Docker Compose; ` +
		`if it should run once, set restart: "no"`).Error()
}
