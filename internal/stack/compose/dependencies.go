package compose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	model "github.com/compose-spec/compose-go/v2/types"
)

// This file derives the startup order of a stack's services from depends_on.

// Condition is a condition of depends_on.
type Condition string

// The conditions of the Compose specification.
const (
	// Started means that the containers of all tasks have started.
	Started Condition = "service_started"
	// Healthy means that all tasks are running. A task with a health check is running only when it is healthy.
	Healthy Condition = "service_healthy"
	// Completed means that all tasks have exited with code 0.
	Completed Condition = "service_completed_successfully"
)

// Dependency is a service that must meet a condition before another service is deployed.
type Dependency struct {
	Service   string
	Condition Condition
	// Position is where the file has the dependency, as FILE:LINE: KEY.
	Position string
}

// resolveDependencies fills in Depends. It returns an error if a service does not exist or can never meet its
// condition.
func (s *Stack) resolveDependencies() error {
	for _, name := range sortedKeys(s.services) {
		for _, target := range sortedKeys(s.services[name].DependsOn) {
			item, other := s.services[name].DependsOn[target], s.services[target]
			if other == nil && !item.Required {
				continue
			}
			at := s.findWord(target, "services", name, "depends_on")
			at.path = "services." + name + ".depends_on." + target
			if other != nil && other.Deploy.Replicas != nil && *other.Deploy.Replicas == 0 {
				s.note(at, "ignored: "+target+" has 0 replicas, so "+name+" is deployed without waiting for it")
				continue
			}
			condition := cmp.Or(Condition(item.Condition), Started)
			if text := s.checkDependency(target, other, condition); text != "" {
				return at.error(text)
			}
			position := fmt.Sprintf("%s:%d: %s", at.file, at.line, at.path)
			s.Depends[name] = append(s.Depends[name], Dependency{target, condition, position})
		}
	}
	_, err := s.Waves()
	return err
}

// checkDependency returns why a service can never meet a condition, or "". svc is nil if the service does not exist.
func (s *Stack) checkDependency(name string, svc *service, condition Condition) string {
	switch {
	case svc == nil && s.inactive[name] != nil:
		profiles := strings.Join(s.inactive[name], " or ")
		return fmt.Sprintf("service %s is deployed only with --profile %s: add that option", name, profiles)
	case svc == nil:
		return "there is no such service in the Compose files: correct the name, or remove the dependency"
	case condition == Completed && !s.canComplete(svc):
		return fmt.Sprintf("%s is restarted whenever it exits, so it never meets the condition %s: "+
			"set its deploy.restart_policy.condition to none or on-failure, or its deploy.mode to replicated-job",
			name, condition)
	}
	return ""
}

// canComplete reports whether a service stays stopped after its tasks have completed. If the file sets no restart
// policy, canComplete sets the policy none, because Docker Compose also runs such a service only once.
func (s *Stack) canComplete(svc *service) bool {
	if strings.HasSuffix(svc.Deploy.Mode, "-job") {
		return true
	}
	if p := svc.Deploy.RestartPolicy; p != nil {
		return p.Condition != "" && p.Condition != "any"
	}
	switch svc.Restart {
	case "always", "unless-stopped":
		return false
	case "":
		svc.Deploy.RestartPolicy = &model.RestartPolicy{Condition: "none"}
		s.note(s.find("services", svc.Name),
			"gets the restart condition none, because other services wait for it to complete")
	}
	return true
}

// Waves returns the names of the services in the order of deployment. The services of a wave depend only on services of
// earlier waves.
func (s *Stack) Waves() ([][]string, error) {
	remaining := maps.Clone(s.services)
	isBlocked := func(d Dependency) bool { return remaining[d.Service] != nil }
	var waves [][]string
	for len(remaining) > 0 {
		var wave []string
		for name := range remaining {
			if !slices.ContainsFunc(s.Depends[name], isBlocked) {
				wave = append(wave, name)
			}
		}
		if len(wave) == 0 {
			// Every remaining service waits for another one, so following them from any service leads into a cycle.
			var path []string
			name := sortedKeys(remaining)[0]
			for !slices.Contains(path, name) {
				path = append(path, name)
				name = s.Depends[name][slices.IndexFunc(s.Depends[name], isBlocked)].Service
			}
			names := path[slices.Index(path, name):]
			text := "the services depend on each other in a cycle: " + strings.Join(names, ", ") +
				"; remove one of the dependencies"
			return nil, s.errorAt(text, "services", names[0], "depends_on")
		}
		slices.Sort(wave)
		for _, name := range wave {
			delete(remaining, name)
		}
		waves = append(waves, wave)
	}
	return waves, nil
}
