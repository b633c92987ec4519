package dryrun

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file collects the notes that a dry run prints for a service: warnings about what the service gets that its spec
// does not show, and about settings that have no effect.

// serviceNotes returns [ServicePlan.Notes]. old is nil for a new service, and others has those that are known already.
func serviceNotes(snap *cluster.Snapshot, old, svc *cluster.Service, others []string) []string {
	var had *swarm.ContainerSpec
	if old != nil {
		had = old.Spec.TaskTemplate.ContainerSpec
		others = slices.Concat(others, specs.HostModeWarnings(old, svc.Spec))
		if svc.HasCanary() {
			others = append(others, "only a canary of "+humanize.Count(len(svc.CanarySlots), "replica")+
				" would have the new version")
		} else if old.HasCanary() {
			others = append(others, "its canary would end")
		}
		if tag := specs.MovedTag(old.Spec, svc.Spec); tag != "" {
			others = append(others, "its replicas are replaced only because the tag "+tag+" now points to another "+
				`image; "pull_policy: missing" in the Compose file prevents that, unless --resolve-image overrides it`)
		}
	}
	spec := svc.Spec
	return slices.Concat(socketNotes(spec, had), specs.Warnings(spec), specs.BalanceNotes(snap, spec),
		specs.DomainNotes(snap, spec, old), others, volumeplace.Warnings(snap, old, svc),
		specs.AutoscaleNotes(spec), specs.ErrorRateNotes(spec))
}

// socketNotes says what a service gets that begins to mount the daemon's socket. old is nil for a new service.
func socketNotes(spec swarm.ServiceSpec, old *swarm.ContainerSpec) []string {
	m, gets := daemonSocketMount(spec.TaskTemplate.ContainerSpec)
	if _, had := daemonSocketMount(old); !gets || had {
		return nil
	}
	return []string{fmt.Sprintf("%q gets miniswarm's socket: its node's Docker Engine, and on a manager control of "+
		"the whole cluster, even if the mount is read-only", m.Target)}
}

func daemonSocketMount(c *swarm.ContainerSpec) (m mount.Mount, found bool) {
	if c == nil || cluster.OnlyDiscovers(c) {
		return m, false
	}
	i := slices.IndexFunc(c.Mounts, func(m mount.Mount) bool { return cluster.MountsDaemonSocket(c, m) })
	if i < 0 {
		return m, false
	}
	return c.Mounts[i], true
}
