package grouping

import (
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file decides which services of a stack must share a node: those that mount the same volume or host directory,
// and those of a single-machine stack in which a service mounts the Docker socket. A candidate is a proposed placement
// group of such services, its members. place.go then finds a node for it.

// sharedData names a volume or a directory that both members mount, "" if there is none.
func sharedData(a, b *member) string {
	for _, name := range a.volumes {
		if slices.Contains(b.volumes, name) {
			return "volume " + name
		}
	}
	for _, x := range a.paths {
		for _, y := range b.paths {
			outer, inner := min(x, y), max(x, y)
			if pathname.Within(inner, outer) {
				return "directory " + outer
			}
		}
	}
	return ""
}

// byData divides members into the sets that share data, transitively, and whose constraints have a node in common.
func byData(members []*member) (candidates []candidate) {
	for rest := slices.Clone(members); len(rest) > 0; {
		c, eligible := candidate{members: []*member{rest[0]}}, rest[0].eligible
		rest = rest[1:]
		hasData := len(c.members[0].volumes)+len(c.members[0].paths) > 0
		for i := 0; hasData && i < len(c.members); i++ {
			rest = slices.DeleteFunc(rest, func(other *member) bool {
				data := sharedData(c.members[i], other)
				if data == "" || len(intersect(eligible, other.eligible)) == 0 {
					return false
				}
				if c.reason == "" {
					c.reason = "shared " + data
				}
				c.members, eligible = append(c.members, other), intersect(eligible, other.eligible)
				return true
			})
		}
		if len(c.members) == 1 {
			c = alone(c.members[0])
		}
		candidates = append(candidates, c)
	}
	return candidates
}

// alone returns the candidate that has only the replicas of one service.
func alone(m *member) candidate {
	c := candidate{members: []*member{m}}
	if len(m.locations) > 0 && m.isIndivisible() {
		c.reason = "data in directory " + m.locations[0].path
	} else if data := sharedData(m, m); data != "" && cluster.HasDomain(m.Spec.Labels) {
		c.reason = "a domain and " + data
	}
	return c
}

// withSocket merges candidates for the sake of the service that mounts the Docker socket, if there is one. The members
// of a replicated store stay apart.
func withSocket(candidates []candidate, user string, stores members.Stores) (merged []candidate) {
	whole := candidate{reason: user + " mounts the Docker socket", bySocket: true}
	for _, c := range candidates {
		if slices.ContainsFunc(c.members, func(m *member) bool { return stores.Has(m.ID) }) {
			merged = append(merged, c)
		} else {
			whole.members = append(whole.members, c.members...)
		}
	}
	i := slices.IndexFunc(whole.members, func(m *member) bool { return m.name() == user })
	if i < 0 || len(whole.members) == 1 {
		return candidates
	}
	whole.members[0], whole.members[i] = whole.members[i], whole.members[0] // the first one names the group
	return append(merged, whole)
}

// socketUser returns the service that mounts the Docker socket in a stack that was written for one machine, or "".
func socketUser(services []*cluster.Service, generated map[string]string) (user string) {
	for _, s := range services {
		if isForCluster(&s.Spec, generated[s.Spec.Name]) {
			return ""
		}
		mountsSocket := slices.ContainsFunc(s.Spec.TaskTemplate.ContainerSpec.Mounts, cluster.MountsDockerSocket)
		if user == "" && mountsSocket && MayJoin(&s.Spec) {
			user = s.Spec.Name
		}
	}
	return user
}

// isForCluster reports whether a spec shows that its author expected several nodes. generated is a constraint that the
// author did not write.
func isForCluster(spec *swarm.ServiceSpec, generated string) bool {
	return hasWrittenPlacement(spec, generated) || mayRunSeveralTasks(spec) || usesDiscovery(spec)
}

// hasWrittenPlacement reports whether a spec has placement rules other than the generated constraint.
func hasWrittenPlacement(spec *swarm.ServiceSpec, generated string) bool {
	p := placementOf(spec)
	isWritten := func(constraint string) bool {
		return constraint != generated && !nodenetwork.IsPin(&spec.TaskTemplate, constraint)
	}
	return slices.ContainsFunc(p.Constraints, isWritten) || len(p.Preferences) > 0 || p.MaxReplicas > 0
}

// mayRunSeveralTasks reports whether a service is global, scaled or autoscaled.
func mayRunSeveralTasks(spec *swarm.ServiceSpec) bool {
	if spec.Mode.Global != nil || spec.Mode.GlobalJob != nil {
		return true
	}
	return volumeplace.Concurrency(spec) > 1 || spec.Labels[cluster.LabelAutoscale] != ""
}

// usesDiscovery reports whether a service only discovers others through the Docker socket, or has labels for a reverse
// proxy that does.
func usesDiscovery(spec *swarm.ServiceSpec) bool {
	return cluster.OnlyDiscovers(spec.TaskTemplate.ContainerSpec) ||
		slices.ContainsFunc(slices.Collect(maps.Keys(spec.Labels)), isProxyLabel)
}

func isProxyLabel(key string) bool {
	key = strings.ToLower(key)
	return strings.HasPrefix(key, "traefik.") || strings.HasPrefix(key, "caddy")
}

func intersect(a, b []string) []string {
	inB := make(map[string]bool, len(b))
	for _, item := range b {
		inB[item] = true
	}
	return slices.DeleteFunc(slices.Clone(a), func(item string) bool { return !inB[item] })
}
