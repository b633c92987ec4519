package compose

import (
	"strings"

	model "github.com/compose-spec/compose-go/v2/types"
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

// noteEndlessRestarts notes the services that look like a step of a Compose project, such as a migration, and have no
// restart setting. Compose runs them once. A cluster keeps Swarm's default, so that a server survives its node.
func (s *Stack) noteEndlessRestarts() {
	awaited := make(map[string]bool)
	for _, dependencies := range s.Depends {
		for _, d := range dependencies {
			awaited[d.Service] = true
		}
	}
	for _, key := range sortedKeys(s.services) {
		c := s.services[key]
		hasSetting := c.Restart != "" || c.Deploy.RestartPolicy != nil || c.raw["deploy"] != nil
		serves := len(c.Ports) > 0 || c.raw["expose"] != nil || c.HealthCheck != nil
		if awaited[key] && !hasSetting && !serves && len(c.Command)+len(c.Entrypoint) > 0 {
			s.note(c.at(), `is started again whenever it ends, unlike under Docker Compose; `+
				`if it should run once, set restart: "no"`)
		}
	}
}
