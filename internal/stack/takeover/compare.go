package takeover

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/template"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file compares a service with the containers that it replaces. No message has the value of a variable, or a
// command, which may contain one.

// compare reports how a new service would differ from its replicas under Compose. It waits for complete facts, so that
// the user sees everything at once that --force would override.
func (d *decider) compare(s Service, replicas []api.ComposeContainer) {
	if !d.IsComplete {
		return
	}
	d.compareCount(s, replicas)
	d.compareImage(s, replicas)
	for i, c := range replicas {
		d.compareName(s, c, i+1)
		if c.Details == nil {
			d.warn("health, settings, written files and other writers of %s are not checked, "+
				"because %s has not reported them", c.Name, d.Project.Node)
			continue
		}
		wanted := s.config(c.Details.ImageConfig)
		d.compareHealth(s, c, wanted)
		d.warnOfWrittenFiles(c)
		if ours, theirs := portList(s.ports()), portList(c.Details.Ports); ours != theirs {
			d.differs(s, "ports %s instead of %s", ours, theirs)
		}
		if changes := variableChanges(c.Details.Config.Env, wanted.Env); changes != "" {
			d.differs(s, "variables %s", changes)
		}
		if !slices.Equal(commandLine(wanted), commandLine(c.Details.Config)) {
			d.differs(s, "another command")
		}
	}
}

// compareName reports a container name that other projects on a node's bridge can no longer use.
func (d *decider) compareName(s Service, c api.ComposeContainer, slot int) {
	m := nodenetwork.Of(&s.TaskTemplate)
	for _, n := range m.Networks {
		if c.Name != fmt.Sprintf("%s-%s-%d", m.Project, m.Service, slot) && !slices.Contains(n.Aliases, c.Name) {
			d.differs(s, "the name %s will not resolve on network %s; to keep it, add it to the aliases", c.Name, n.Target)
		}
	}
}

func (d *decider) differs(s Service, format string, args ...any) {
	d.say(fmt.Sprintf("Service %s differs from Compose: %s", s.Name, fmt.Sprintf(format, args...)))
}

// config applies the service's settings to an image's, as Docker Engine does.
func (s Service) config(image api.ComposeConfig) api.ComposeConfig {
	out, c := image, s.TaskTemplate.ContainerSpec
	out.Env = slices.Clone(image.Env)
	for _, variable := range c.Env {
		if text, isLiteral := template.Literal(variable); isLiteral {
			variable = text
		}
		out.Env = append(out.Env, variable)
	}
	if len(c.Command) > 0 {
		out.Entrypoint, out.Cmd = c.Command, nil
	}
	if len(c.Args) > 0 {
		out.Cmd = c.Args
	}
	check := cmp.Or(c.Healthcheck, &container.HealthConfig{})
	if len(check.Test) > 0 {
		out.Healthcheck.Test = check.Test
	}
	out.Healthcheck.Timeout = cmp.Or(check.Timeout, image.Healthcheck.Timeout)
	return out
}

func (d *decider) compareCount(s Service, replicas []api.ComposeContainer) {
	theirs, isStopped := 0, !isRunning(*d.Project)
	for _, c := range replicas {
		if c.Running || isStopped {
			theirs++
		}
	}
	if ours := volumeplace.Concurrency(&s.ServiceSpec); ours != theirs {
		d.differs(s, "starts %s instead of %d", humanize.Count(ours, "replica"), theirs)
	}
}

// compareHealth refuses a check that fails. Compose sends traffic to such a container, but a stack does not.
func (d *decider) compareHealth(s Service, c api.ComposeContainer, wanted api.ComposeConfig) {
	const defaultTimeout = 30 * time.Second
	ours, theirs, failed := wanted.Healthcheck, c.Details.Config.Healthcheck, c.Details.FailedCheck
	if failed == nil || volumeplace.Concurrency(&s.ServiceSpec) == 0 {
		return
	}
	limit := cmp.Or(theirs.Timeout, defaultTimeout)
	getsNeededTime := failed.End.Sub(failed.Start) >= limit && cmp.Or(ours.Timeout, defaultTimeout) > limit
	if slices.Equal(ours.Test, theirs.Test) && !getsNeededTime {
		d.refuseUnlessForced(
			fmt.Sprintf("container %s fails its health check, so %s would get no traffic (exit code %d: %.300q)",
				c.Name, s.Name, failed.ExitCode, withoutValues(strings.TrimSpace(failed.Output), c.Details)),
			"If it is still starting, wait. Otherwise fix the check, or add 'healthcheck: {disable: true}'.")
	}
}

// withoutValues hides the values of the variables that Compose has given a container.
func withoutValues(text string, c *api.ComposeDetails) string {
	const minLength = 4 // a shorter value is often part of another word
	isOfImage := func(variable string) bool { return slices.Contains(c.ImageConfig.Env, variable) }
	own := variables(slices.DeleteFunc(slices.Clone(c.Config.Env), isOfImage))
	longestFirst := func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) }
	for _, value := range slices.SortedFunc(maps.Values(own), longestFirst) {
		if value = strings.TrimSpace(value); len(value) >= minLength {
			text = strings.ReplaceAll(text, value, "***")
		} else if word, err := regexp.Compile(`\b` + regexp.QuoteMeta(value) + `\b`); err == nil && value != "" {
			text = word.ReplaceAllString(text, "***")
		}
	}
	return text
}

// variables returns the values by name. A name without a value unsets its variable.
func variables(env []string) map[string]string {
	values := make(map[string]string)
	for _, variable := range env {
		if name, value, isSet := strings.Cut(variable, "="); isSet {
			values[name] = value
		} else {
			delete(values, name)
		}
	}
	return values
}

func variableChanges(before, after []string) string {
	var changes []string
	had, gets := variables(before), variables(after)
	for name, value := range gets {
		if old, wasSet := had[name]; !wasSet {
			changes = append(changes, name+" (added)")
		} else if old != value {
			changes = append(changes, name+" (changed)")
		}
		delete(had, name)
	}
	for name := range had {
		changes = append(changes, name+" (removed)")
	}
	slices.Sort(changes)
	return strings.Join(changes, ", ")
}

func commandLine(c api.ComposeConfig) []string {
	if slices.Equal(c.Entrypoint, []string{""}) { // it only resets the image's
		return c.Cmd
	}
	return slices.Concat(c.Entrypoint, c.Cmd)
}

// portList writes ports as a Compose file does.
func portList(ports []swarm.PortConfig) string {
	var list []string
	for _, p := range ports {
		text := strings.TrimSuffix(fmt.Sprintf("%d/%s", p.TargetPort, cmp.Or(cluster.Transport(p), "tcp")), "/tcp")
		if p.PublishedPort != 0 {
			text = fmt.Sprintf("%d:%s", p.PublishedPort, text)
		}
		if address := cluster.HostAddress(p); address.IsValid() && !address.IsUnspecified() {
			text = address.String() + ":" + text
		}
		list = append(list, text)
	}
	slices.Sort(list)
	return cmp.Or(strings.Join(slices.Compact(list), ", "), "none")
}
