package e2e

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// chaosFacts describe the running containers. Each service has a "version" and "replicas", and a ledger that waits for
// its data has a "node". Where containers differ, the value lists all, with spaces between them.
type chaosFacts map[string]string

// anyValue stands for an effect that the test cannot predict, such as the node that a drain chooses.
const anyValue = "*"

func (f chaosFacts) unpredictable() chaosFacts {
	all := chaosFacts{}
	for name := range f {
		all[name] = anyValue
	}
	return all
}

// about returns one fact of all services.
func (f chaosFacts) about(fact string) chaosFacts {
	some := maps.Clone(f)
	maps.DeleteFunc(some, func(name, _ string) bool { return !strings.HasSuffix(name, " "+fact) })
	return some
}

// chaosChange is what a command was asked to do. If it has not exited with 0, any part of that may have happened.
type chaosChange struct {
	effects   chaosFacts
	confirmed bool
}

// unexplained returns the facts that no order of the changes can have produced.
func (f chaosFacts) unexplained(before chaosFacts, changes []chaosChange) (wrong []string) {
	for _, name := range slices.Sorted(maps.Keys(before)) {
		var allowed []string
		replaced := false
		for _, change := range changes {
			if value, touched := change.effects[name]; touched {
				allowed = append(allowed, strings.Fields(value)...)
				replaced = replaced || change.confirmed
			}
		}
		if !replaced {
			allowed = append(allowed, strings.Fields(before[name])...)
		}
		forbidden := func(value string) bool { return !slices.Contains(allowed, value) }
		if forbidden(anyValue) && slices.ContainsFunc(strings.Split(f[name], " "), forbidden) {
			wrong = append(wrong, fmt.Sprintf("%s is %q, not %s", name, f[name], strings.Join(allowed, " or ")))
		}
	}
	return wrong
}

// observe asks the engines, not miniswarm.
func (c *chaos) observe(ctx context.Context) (chaosFacts, error) {
	versions, hosts := map[string][]string{}, map[string][]string{}
	for _, host := range chaosHosts {
		containers, err := c.taskContainers(ctx, host, false)
		if err != nil {
			return nil, err
		}
		for _, one := range containers {
			service := originalName(one.Labels[serviceLabel])
			versions[service] = append(versions[service], one.Labels["version"])
			hosts[service] = append(hosts[service], host)
		}
	}
	facts := chaosFacts{}
	for _, service := range chaosServices() {
		slices.Sort(versions[service])
		facts[service+" version"] = strings.Join(slices.Compact(versions[service]), " ")
		facts[service+" replicas"] = strconv.Itoa(len(hosts[service]))
	}
	for _, l := range chaosLedgers {
		facts[l.Name+" node"] = strings.Join(hosts[l.Name], " ")
	}
	return facts, nil
}

// expect records a command's change for the check after the step. If nothing else happens in the step, a confirmed
// change must be in effect at once.
func (c *chaos) expect(ctx context.Context, effects chaosFacts, confirmed bool) error {
	c.step.add(chaosChange{effects, confirmed})
	if !confirmed || len(c.step.events) > 1 {
		return nil
	}
	facts, err := c.observe(ctx)
	if wrong := facts.unexplained(effects, nil); err == nil && len(wrong) > 0 {
		c.violate(checkEffect, "the command has exited with 0, but %s", strings.Join(wrong, "; "))
	}
	return err
}

// checkFacts is check 3, once the step has settled.
func (c *chaos) checkFacts(now chaosFacts) {
	if wrong := now.unexplained(c.facts, c.step.changes); len(wrong) > 0 {
		c.violate(checkEffect, "%s", strings.Join(wrong, "; "))
	}
	if now.mixesReleases(c.step.changes) {
		c.violate(checkEffect, "the versions are mixed: %v", now)
	}
	c.facts = now
}

// mixesReleases reports whether a service has several versions, or successful releases have left a mixture.
func (f chaosFacts) mixesReleases(changes []chaosChange) bool {
	for _, version := range f.about("version") {
		if strings.Contains(version, " ") {
			return true
		}
	}
	mixed := false
	for _, change := range changes {
		if versions := change.effects.about("version"); len(versions) > 0 {
			if !change.confirmed || len(f.unexplained(versions, nil)) == 0 {
				return false
			}
			mixed = true
		}
	}
	return mixed
}

func TestChaosFacts(t *testing.T) {
	change := func(value string, confirmed bool) chaosChange { return chaosChange{chaosFacts{"v": value}, confirmed} }
	for _, c := range []struct {
		name    string
		changes []chaosChange
		allowed []string
	}{
		{"no command", nil, []string{"1"}},
		{"confirmed", []chaosChange{change("2", true)}, []string{"2"}},
		{"interrupted", []chaosChange{change("2", false)}, []string{"1", "1 2", "2"}},
		{"two at once", []chaosChange{change("2", true), change("3", false)}, []string{"2", "3"}},
		{"unpredictable", []chaosChange{change(anyValue, true)}, []string{"", "1", "1 2", "2", "3"}},
	} {
		for _, now := range []string{"", "1", "1 2", "2", "3"} {
			wrong := chaosFacts{"v": now}.unexplained(chaosFacts{"v": "1"}, c.changes)
			if accepted := len(wrong) == 0; accepted != slices.Contains(c.allowed, now) {
				t.Errorf("%s: for %q, got %q", c.name, now, wrong)
			}
		}
	}
}

func TestChaosFindsMixedReleases(t *testing.T) {
	versions := func(a, b string) chaosFacts { return chaosFacts{"a version": a, "b version": b} }
	for _, c := range []struct {
		now              chaosFacts
		confirmed, mixed bool
	}{
		{versions("1", "1"), true, false},
		{versions("2", "2"), true, false},
		{versions("1", "2"), true, true},
		{versions("1", "2"), false, false},
		{versions("1 2", "2"), false, true},
	} {
		changes := []chaosChange{{versions("1", "1"), true}, {versions("2", "2"), c.confirmed}}
		if c.now.mixesReleases(changes) != c.mixed {
			t.Errorf("want %+v", c)
		}
	}
}
