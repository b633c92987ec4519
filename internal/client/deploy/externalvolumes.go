package deploy

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/tasklist"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file checks that the volumes which a Compose file declares as "external: true" exist. A place is one volume name
// on one node. A volume is reported if the node has told the leader about it, so that the scheduler can place the
// replica there. volumesearch.go does the lookups.

// missingMount is a service's mount of a missing volume.
type missingMount struct {
	*missingVolume
	service, target string
	use             volumeUse
}

func (p *planner) checkExternalVolumes() {
	for _, m := range p.missingVolumes {
		switch {
		case m.blocks(m.use):
			p.refuse(p.stack.VolumeError(p.key(m.service), m.target, m.refusal(m.service)))
		case m.use.begins || m.optionsOn != "":
			p.warn("%v", p.stack.VolumeError(p.key(m.service), m.target, m.warning(m.service)))
		}
	}
}

// readExternalVolumes finds the external volumes that an engine would create empty, because its node lacks them.
func (d *deployment) readExternalVolumes(ctx context.Context) error {
	search := newVolumeSearch(d.env)
	for _, spec := range d.specs.Services {
		old, isDeployed := d.deployed[spec.Name]
		added := newExternalMounts(&old.Spec, &spec)
		for _, m := range newExternalMounts(&swarm.ServiceSpec{}, &spec) {
			use := volumeUse{isDeployed: isDeployed, begins: slices.Contains(added, m), spreads: spreads(&old.Spec, &spec)}
			missing, err := d.findMissingVolume(ctx, search, spec, m, use)
			switch {
			case hasStatus(err, http.StatusNotFound): // managers before 0.3 know nothing of volumes
				return nil
			case err != nil && use.begins:
				return fmt.Errorf("cannot look for the external volume %s: %w", m.Source, advice.FailedRead(err))
			case missing != nil:
				d.missingVolumes = append(d.missingVolumes, missingMount{missing, spec.Name, m.Target, use})
			}
		}
	}
	return nil
}

// volumeUse says how a deployment changes a service's use of an external volume.
type volumeUse struct {
	isDeployed bool // the service exists
	begins     bool // it has not run with the volume so far
	spreads    bool // it may get replicas on more nodes
}

// spreads reports whether a service gets more replicas, or loses a constraint.
func spreads(old, spec *swarm.ServiceSpec) bool {
	isDropped := func(constraint string) bool {
		mayBeGenerated := strings.HasPrefix(constraint, "node.id==") // placeFiles adds those later
		return !mayBeGenerated && !slices.Contains(constraintsOf(spec), constraint)
	}
	return volumeplace.Concurrency(spec) > volumeplace.Concurrency(old) ||
		slices.ContainsFunc(constraintsOf(old), isDropped)
}

func constraintsOf(spec *swarm.ServiceSpec) []string {
	return cmp.Or(spec.TaskTemplate.Placement, &swarm.Placement{}).Constraints
}

// newExternalMounts returns the external volumes that a service begins to use. old is empty for a new service.
func newExternalMounts(old, spec *swarm.ServiceSpec) (mounts []mount.Mount) {
	var known []mount.Mount
	resumes := volumeplace.Concurrency(old) == 0 && volumeplace.Concurrency(spec) > 0
	if c := old.TaskTemplate.ContainerSpec; c != nil && !resumes {
		known = slices.Clone(c.Mounts)
	}
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		isExternal := volumeplace.IsLocal(m) && m.VolumeOptions != nil && m.VolumeOptions.Labels[compose.LabelStack] == ""
		if isExternal && !slices.ContainsFunc(known, func(k mount.Mount) bool { return k.Source == m.Source }) {
			mounts, known = append(mounts, m), append(known, m)
		}
	}
	return mounts
}

// findMissingVolume returns the first volume that a replica would not find for a mount, or nil.
func (d *deployment) findMissingVolume(
	ctx context.Context, search *volumeSearch, spec swarm.ServiceSpec, m mount.Mount, use volumeUse,
) (*missingVolume, error) {
	s := &cluster.Service{}
	s.ID, s.Spec = d.deployed[spec.Name].ID, spec
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{m}}
	response, err := daemonclient.BindSources(ctx, d.env.Client(),
		api.SourcesRequest{Constraints: map[string][]string{spec.Name: constraintsOf(&spec)}})
	if err != nil {
		return nil, err
	}
	slots, nodes, err := d.templateInputs(ctx, s, m.Source)
	if err != nil {
		return nil, err
	}
	for _, slot := range slots {
		var places []volumePlace
		for _, n := range response.Nodes {
			for _, name := range volumeplace.Names(volumeplace.Sample(s, slot), nodes[n.ID]) {
				places = append(places, volumePlace{node: n, volume: name})
			}
		}
		err := search.find(ctx, places, isGlobalMode(spec.Mode))
		if err == nil && use.begins && !isGlobalMode(spec.Mode) {
			err = search.awaitReport(ctx, places)
		}
		if err != nil {
			return nil, err
		}
		if missing := missingAmong(places, isGlobalMode(spec.Mode)); missing != nil {
			return missing, nil
		}
	}
	return nil, nil
}

func isGlobalMode(m swarm.ServiceMode) bool { return m.Global != nil || m.GlobalJob != nil }

// templateInputs returns the slots and nodes that a volume's name depends on. Added replicas are meant to start empty.
func (d *deployment) templateInputs(
	ctx context.Context, s *cluster.Service, source string,
) (slots []int, nodes map[string]*cluster.Node, err error) {
	if strings.Contains(source, ".Node") {
		list, err := d.env.Client().NodeList(ctx, swarm.NodeListOptions{})
		if err != nil {
			return nil, nil, err
		}
		nodes = make(map[string]*cluster.Node)
		for _, n := range list {
			nodes[n.ID] = &cluster.Node{}
			nodes[n.ID].ID, nodes[n.ID].Description = n.ID, n.Description
		}
	}
	if s.Spec.Mode.Replicated == nil {
		return []int{0}, nodes, nil
	}
	if strings.Contains(source, ".Task.Slot") && s.ID != "" {
		tasks, err := tasklist.Get(ctx, d.env.Client(), "service", s.ID, "desired-state", "running",
			"desired-state", "ready")
		if err != nil {
			return nil, nil, err
		}
		for _, t := range tasks {
			slots = append(slots, t.Slot)
		}
	}
	if len(slots) == 0 {
		return []int{1}, nodes, nil
	}
	slices.Sort(slots)
	return slices.Compact(slots), nodes, nil
}

// missingVolume is an external volume that a replica would not find.
type missingVolume struct {
	name string
	// nodes lack it although others have it. It is empty if no node has it.
	nodes []string
	// optionsOn is a node where it has driver options or another driver, which a new one would lack.
	optionsOn string
	// unasked are the nodes that may have it. unverifiable is set if one is too old ever to tell.
	unasked      []string
	unverifiable bool
}

// missingAmong returns nil if a replica finds its volume. It follows a volume that a node reports. Other volumes, such
// as NFS, and those of a global service must be on every node where it can start.
func missingAmong(places []volumePlace, global bool) *missingVolume {
	var m missingVolume
	found := false
	for _, p := range places {
		switch p.state {
		case volumeReported:
			if found = true; !global {
				return nil
			}
		case volumeUnreported:
			if found = true; p.hasOptions {
				m.optionsOn = cmp.Or(m.optionsOn, p.node.Name)
			}
		case volumeAbsent:
			if len(p.node.Services) > 0 && !p.node.Drained {
				if m.name = cmp.Or(m.name, p.volume); m.name == p.volume {
					m.nodes = append(m.nodes, p.node.Name)
				}
			}
		case volumeUnknown:
			m.unasked, m.unverifiable = append(m.unasked, p.node.Name), m.unverifiable || p.tooOld
		}
	}
	switch {
	case len(places) == 0, found && len(m.nodes) == 0:
		return nil
	case found:
		return &missingVolume{name: m.name, nodes: m.nodes, optionsOn: m.optionsOn}
	}
	m.name, m.nodes = cmp.Or(m.name, places[0].volume), nil
	return &m
}

// blocks reports whether the deployment is refused. A new service has no data to lose by starting empty, but what it
// writes must not go to a local disk instead of NFS. A service that stays as it is remains deployable.
func (m *missingVolume) blocks(use volumeUse) bool {
	if m.optionsOn != "" {
		return use.begins || use.spreads
	}
	return use.begins && use.isDeployed && !m.unverifiable
}

func (m *missingVolume) String() string {
	text := "the external volume " + m.name
	switch {
	case len(m.nodes) > 0:
		return text + " does not exist on " + strings.Join(m.nodes, ", ")
	case len(m.unasked) > 0:
		return text + " was not found (" + strings.Join(m.unasked, ", ") + " could not be checked)"
	}
	return text + " does not exist on any node"
}

func (m *missingVolume) refusal(service string) string {
	if m.optionsOn != "" {
		return fmt.Sprintf("%s, so %s would write to a plain local volume there, without the driver and options that "+
			"it has on %s; run 'docker volume create %s' there with the same options, add a constraint, or replace "+
			"'external: true' with 'name', 'driver' and 'driver_opts'", m, service, m.optionsOn, m.name)
	}
	if len(m.nodes) > 0 {
		return fmt.Sprintf("%s, so %s would start empty there; run 'docker volume create %s' there with the same "+
			"options as on the other nodes, or add a constraint", m, service, m.name)
	}
	return fmt.Sprintf("%s, so %s would start empty; check the name with 'miniswarm volume ls'; to start empty, "+
		"run 'docker volume create %s' on the service's node, or remove 'external: true'", m, service, m.name)
}

func (m *missingVolume) warning(service string) string {
	if len(m.nodes) > 0 { // other nodes have it, so its name is right
		return m.refusal(service)
	}
	return fmt.Sprintf("%s, so it is created empty; if it should have data, check the name with 'miniswarm volume ls'", m)
}
