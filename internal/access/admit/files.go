package admit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/https/restriction"
	"github.com/miniswarm/miniswarm/internal/https/rules"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file has the rule that holds for every sender: basic auth, an IP allowlist or a port's host address ends only by
// a flag, or by its removal from a Compose file that had it. Specs are as requested, before networks are resolved.

// isFromFile reports whether a spec was made from a stack's file, by miniswarm or by Docker's CLI, which sends no
// other sign of it. Such a spec refers to networks by name. One that a command has read and edited has their ids. Only
// a release of miniswarm has services without a network, if they join a node's bridge.
func isFromFile(snap *cluster.Snapshot, spec *swarm.ServiceSpec, isRelease bool) bool {
	networks := spec.TaskTemplate.Networks
	byName := func(a swarm.NetworkAttachmentConfig) bool { return snap.Network(a.Target) == nil }
	isOfStack := spec.Labels[cluster.LabelStack] != ""
	return isOfStack && (slices.ContainsFunc(networks, byName) || isRelease && len(networks) == 0)
}

// KeepClosed adds to a file's spec what it omits and may not end, and returns notes about that. old is nil for a new
// service. isRelease is false for 'docker stack deploy', which drops the host addresses of files.
func KeepClosed(
	snap *cluster.Snapshot, spec *swarm.ServiceSpec, old *cluster.Service, isRelease bool,
) (notes []string) {
	if !isFromFile(snap, spec, isRelease) {
		return nil
	}
	const reason = "only a flag, or a file that had it, can remove it"
	stack, own := spec.Labels[cluster.LabelStack], cmp.Or(old, &cluster.Service{})
	sources := []*cluster.Service{own}
	for _, d := range restriction.Added(old, &cluster.Service{Service: swarm.Service{Spec: *spec}}) {
		from := cmp.Or(domain.Owners(snap, "")[domain.Route(d)], lastOwner(snap, stack, d))
		if from != nil && StackOf(from) == stack {
			sources = append(sources, from)
		}
	}
	for _, from := range sources {
		for _, label := range domain.Restrictions {
			isFromFlag := !slices.Contains(from.FileRestrictions, labelEntry(&from.Spec, label))
			isNewInFile := spec.Labels[label] != "" && !slices.Contains(from.FileRestrictions, labelEntry(spec, label))
			if isFromFlag && !isNewInFile {
				var kept []string
				present := map[string]string{label: from.Spec.Labels[label]}
				spec.Labels, kept = settings.RestrictionsAfterRollback(spec.Labels, present) // it never widens access
				notes = append(notes, rules.Kept(spec.Name, kept, reason)...)
			}
		}
	}
	mayOpen := func(wanted, present swarm.PortConfig) bool {
		addr := cluster.HostAddress(wanted)
		isReplaced := addr.IsValid() && !addr.IsUnspecified()
		return isReplaced || isRelease && slices.Contains(own.FileRestrictions, portEntry(present))
	}
	kept := restriction.KeepHostAddresses(spec, restriction.Ports(&own.Spec), stackPorts(snap, stack), mayOpen)
	return append(notes, rules.KeptAddresses(spec.Name, kept, reason)...)
}

// stackPorts returns the ports of a stack's services, and of those that its deployment has just removed.
func stackPorts(snap *cluster.Snapshot, stack string) (ports []swarm.PortConfig) {
	for svc := range snap.Services() {
		if StackOf(svc) == stack {
			ports = append(ports, restriction.Ports(&svc.Spec)...)
		}
	}
	for _, spec := range outcome.NewestRelease(snap, stack).Services {
		ports = append(ports, restriction.Ports(&spec)...)
	}
	return ports
}

// FileRestrictions returns [cluster.Service.FileRestrictions] after a request. old is nil for a new service. An entry
// outlasts its removal from the file until the next update, because a rollback may bring the restriction back. It also
// stays while a flag overrides it, so that the unchanged file does not undo the flag. explicit is as in [Request].
func FileRestrictions(
	snap *cluster.Snapshot, spec *swarm.ServiceSpec, old *cluster.Service, isRelease bool, explicit []string,
) []string {
	if snap.CheckFeature(cluster.FeatureFileRestrictions) != nil {
		return nil
	}
	var record []string
	isFile := isFromFile(snap, spec, isRelease)
	if isFile {
		record = entries(spec, nil)
	}
	for _, entry := range cmp.Or(old, &cluster.Service{}).FileRestrictions {
		label, value, _ := strings.Cut(entry, "=")
		isOverridden := !isFile && spec.Labels[label] != "" && spec.Labels[label] != value
		if isOverridden || slices.Contains(entries(&old.Spec, explicit), entry) {
			record = append(record, entry)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(record)))
}

// entries lists a spec's restrictions, without those that have one of the labels in except.
func entries(spec *swarm.ServiceSpec, except []string) (all []string) {
	for _, label := range domain.Restrictions {
		if spec.Labels[label] != "" && !slices.Contains(except, label) {
			all = append(all, labelEntry(spec, label))
		}
	}
	for _, p := range restriction.Ports(spec) {
		if cluster.HostAddress(p).IsValid() {
			all = append(all, portEntry(p))
		}
	}
	return all
}

func labelEntry(spec *swarm.ServiceSpec, label string) string {
	return label + "=" + spec.Labels[label]
}

func portEntry(p swarm.PortConfig) string {
	return fmt.Sprintf("%d:%d/%s", p.PublishedPort, p.TargetPort, p.Protocol)
}
