package mountcheck

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// externalMount is the mount of an external volume in one or, if its name is the same for all, every replica.
type externalMount struct {
	mount.Mount
	spec *swarm.ServiceSpec
	// isDeployed is set if the service has the volume now.
	isDeployed bool
	// places are on the nodes that meet the service's constraints.
	places []volumePlace
}

// volumePlace is the name that a volume has on a node.
type volumePlace struct {
	node *nodeVolumes
	name string
}

// nodeVolumes has the query to a node, and its response. A volume that is not in exists could not be checked.
type nodeVolumes struct {
	*cluster.Node
	query, exists map[string]bool
}

// ExternalVolumes returns the external volumes that exist on no node that may run their service, or that a node lacks
// which runs a global service.
func ExternalVolumes(
	ctx context.Context, dial nodecall.Dial, snap *cluster.Snapshot, services []swarm.ServiceSpec,
) (problems []api.Problem) {
	var nodes []*nodeVolumes
	for n := range snap.Nodes() {
		nodes = append(nodes, &nodeVolumes{Node: n, query: make(map[string]bool)})
	}
	var mounts []externalMount
	for i := range services {
		mounts = append(mounts, externalMounts(snap, &services[i], nodes)...)
	}
	ctx, cancel := context.WithTimeout(ctx, bindCheckTimeout)
	defer cancel()
	var g errgroup.Group
	g.SetLimit(bindQueries)
	for _, n := range nodes {
		if len(n.query) > 0 && n.Status.State == swarm.NodeStateReady {
			g.Go(func() (err error) {
				n.exists, err = nodecall.Ask[map[string]bool](ctx, dial, n.ID, http.MethodPost, "/planned-volumes", n.query)
				return err
			})
		}
	}
	_ = g.Wait() // the volumes of a node that does not respond, as before 0.11, stay unchecked
	for _, m := range mounts {
		if text := m.whyMissing(snap); text != "" {
			problems = append(problems,
				api.Problem{Kind: "service", Name: m.spec.Name, Field: apierror.FieldMounts, Message: text})
		}
	}
	return problems
}

// externalMounts returns the mounts of a service, and adds their volumes to the queries of its nodes.
func externalMounts(snap *cluster.Snapshot, spec *swarm.ServiceSpec, nodes []*nodeVolumes) (mounts []externalMount) {
	old, s := cmp.Or(snap.ServiceNamed(spec.Name), &cluster.Service{}), &cluster.Service{}
	s.ID, s.Spec = old.ID, *spec
	constraints := cmp.Or(spec.TaskTemplate.Placement, &swarm.Placement{}).Constraints
	for _, m := range bindsource.ExternalMounts(spec.TaskTemplate.ContainerSpec) {
		isDeployed := slices.ContainsFunc(bindsource.ExternalMounts(old.Spec.TaskTemplate.ContainerSpec),
			func(o mount.Mount) bool { return o.Source == m.Source })
		for _, slot := range slotsToCheck(snap, s, m) {
			external := externalMount{Mount: m, spec: spec, isDeployed: isDeployed}
			for _, n := range nodes {
				if meetsConstraints(n.Node, constraints) {
					name := bindsource.VolumeName(m, volumeplace.Sample(s, slot), n.Node)
					n.query[name] = n.query[name] || name == m.Source
					external.places = append(external.places, volumePlace{n, name})
				}
			}
			mounts = append(mounts, external)
		}
	}
	return mounts
}

// slotsToCheck returns the slots in which a service will have different names for a volume.
func slotsToCheck(snap *cluster.Snapshot, s *cluster.Service, m mount.Mount) (slots []int) {
	replicas := volumeplace.Concurrency(&s.Spec)
	if s.Spec.Mode.Replicated == nil || !strings.Contains(m.Source, ".Task.Slot") {
		return make([]int, min(replicas, 1))
	}
	for t := range snap.TasksOfService(s.ID) { // scaling down may have left high slots
		if t.Wanted() && t.OneOff == nil && !slices.Contains(slots, t.Slot) {
			slots = append(slots, t.Slot)
		}
	}
	for slot := 1; len(slots) < replicas; slot++ {
		if !slices.Contains(slots, slot) {
			slots = append(slots, slot)
		}
	}
	slices.Sort(slots)
	return slots[:replicas]
}

// whyMissing returns "" if the replicas find their volume.
func (m externalMount) whyMissing(snap *cluster.Snapshot) string {
	const maxNames = 5
	var have, lack, unchecked []string
	var volume string
	for _, p := range m.places {
		node := snap.NodeName(p.node.ID)
		exists, isChecked := p.node.exists[p.name]
		if !isChecked {
			_, exists = p.node.Volume(p.name)
		}
		switch {
		case exists && !snap.Volume(p.name).OutdatedOn(p.node.ID), snap.VolumeMissing(p.name, p.node.ID):
			have = append(have, node) // the replica waits for a copy of a missing volume
		case !isChecked:
			unchecked = append(unchecked, node)
		case p.node.Spec.Availability != swarm.NodeAvailabilityDrain && !exists:
			lack, volume = append(lack, node), cmp.Or(volume, p.name)
		}
	}
	isGlobal := m.spec.Mode.Global != nil || m.spec.Mode.GlobalJob != nil
	mayExist := len(m.places) == 0 || len(have) > 0 || len(unchecked) > 0 && m.isDeployed
	if mayExist && (!isGlobal || len(lack) == 0) {
		return ""
	}
	slices.Sort(lack)
	slices.Sort(unchecked)
	volume = cmp.Or(volume, m.places[0].name)
	where := "exists on no node that may run the service"
	if mayExist {
		where = "does not exist on " + humanize.FirstFew(lack, maxNames)
	} else if len(unchecked) > 0 {
		where = "was not found (" + humanize.FirstFew(unchecked, maxNames) + " could not be checked)"
	}
	return fmt.Sprintf("mount %q: the external volume %s %s; check the name with 'miniswarm volume ls', run "+
		"'docker volume create %[2]s' where the service runs, with the driver and options that it needs, or remove "+
		"'external: true'", m.Target, volume, where)
}
