package readiness

import (
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// A baseline records the open ports and HTTP statuses of a service's last good version. This file derives from it what
// a new replica must do to be ready. A target is a port or domain to probe.

// LabelExpose is a service label with the TCP ports of Compose's expose key, separated by commas. It also has an
// [HTTPWord] for each published HTTP port.
const LabelExpose = "io.miniswarm.expose"

// Baseline is the content of a [cluster.Baseline].
type Baseline []cluster.BaselinePort

// Expected returns what a task must do to meet the baseline. labels are those of its version of the service.
func (b Baseline) Expected(
	snap *cluster.Snapshot, t *cluster.Task, labels map[string]string,
) (expected []protocol.Expectation) {
	domains := domain.InLabels(labels)
	served := servedTargets(t, slices.Concat(httpPortsOf(t, labels), domains))
	var moved []uint16 // ports that the program has been told to leave
	for _, target := range served {
		response := protocol.Closed
		isNew := !slices.ContainsFunc(b, func(p cluster.BaselinePort) bool { return targetOf(p) == target })
		for _, p := range b {
			old := targetOf(p)
			sameSite := target.Name != "" && target.SameRoute(old.Domain)
			replaces := (isNew || sameSite) && !p.Exposed && sameKind(old, target) && !slices.Contains(served, old)
			if old == target || replaces {
				response = max(response, responseOf(p))
			}
			if replaces {
				moved = append(moved, p.Port)
			}
		}
		status := b.Status(target.Domain, domains)
		if target.IsPort() { // also if it replaces another
			status = outcome.NoServerError
		}
		mayNotBeHTTP := target.IsPort() && response < protocol.Answers
		if response > protocol.Closed && !mayNotBeHTTP {
			expected = append(expected, protocol.Expectation{
				Target: target, Response: response, Status: status, Shared: isShared(snap, t.ServiceID, target.Domain),
				StripPrefix: settings.DomainStripPrefix.Bool(labels),
			})
		}
	}
	if outcome.HasHealthCheck(&t.Spec) { // it says better than a list of ports what other services need
		return expected
	}
	declared := exposeTargets(labels)
	for _, p := range b {
		hasMoved := slices.Contains(moved, p.Port) || slices.Contains(moved, 0) // 0 is the image's only port
		ofImage := !slices.Contains(declared, targetOf(p))
		isOverruled := ofImage && len(declared) > 0 // the user's list outranks the image's
		if p.Exposed && !hasMoved && !isOverruled {
			expected = append(expected,
				protocol.Expectation{Target: targetOf(p), Response: protocol.Listens, Exposed: ofImage})
		}
	}
	return expected
}

func targetOf(p cluster.BaselinePort) protocol.Target {
	return protocol.Target{Domain: cluster.Domain{Name: p.Name, Path: p.Path, Port: p.Port}, UDP: p.UDP}
}

func responseOf(p cluster.BaselinePort) protocol.Response {
	switch {
	case p.Responds:
		return protocol.Answers
	case p.Listens:
		return protocol.Listens
	}
	return protocol.Closed
}

func sameKind(a, b protocol.Target) bool {
	return a.UDP == b.UDP && (a.Name == "") == (b.Name == "") && a.IsPort() == b.IsPort()
}

// servedTargets returns the published ports of a task, and the domains.
func servedTargets(t *cluster.Task, domains []cluster.Domain) []protocol.Target {
	var targets []protocol.Target
	if t.Endpoint != nil {
		for _, p := range t.Endpoint.Spec.Ports {
			if transport := cluster.Transport(p); transport != swarm.PortConfigProtocolSCTP {
				targets = append(targets, protocol.Target{
					Domain: cluster.Domain{Port: uint16(p.TargetPort)}, UDP: transport == swarm.PortConfigProtocolUDP,
				})
			}
		}
	}
	for _, d := range domains {
		targets = append(targets, protocol.Target{Domain: d})
	}
	return distinct(targets)
}

// InExpose reports whether [LabelExpose] has a port.
func InExpose(labels map[string]string, port uint16) bool {
	return slices.Contains(exposeTargets(labels), protocol.Target{Domain: cluster.Domain{Port: port}})
}

// exposeTargets returns the ports in [LabelExpose].
func exposeTargets(labels map[string]string) (targets []protocol.Target) {
	for word := range strings.SplitSeq(labels[LabelExpose], ",") {
		if port, err := strconv.ParseUint(word, 10, 16); err == nil && port != 0 {
			targets = append(targets, protocol.Target{Domain: cluster.Domain{Port: uint16(port)}})
		}
	}
	return distinct(targets)
}

// maxTargets bounds a baseline, because a service may publish a range of thousands of ports.
const maxTargets = 256

// distinct returns the targets without repetitions. Of too many it keeps the last, so that domains stay.
func distinct(targets []protocol.Target) []protocol.Target {
	seen := make(map[protocol.Target]bool)
	targets = slices.DeleteFunc(targets, func(t protocol.Target) bool {
		repeated := seen[t]
		seen[t] = true
		return repeated
	})
	return targets[max(0, len(targets)-maxTargets):]
}
