package projectfiles

import (
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// This file pins a service to a node if only that node has a data directory that the service bind-mounts. A placement
// group or a generated node.id constraint then enforces the pin. A decision says what becomes of one bind mount
// (decide.go): it stays one, or becomes a volume that is created on the node or seeded with the project's files.

// pinPrefix begins the constraint that keeps a service with its directory.
const pinPrefix = "node.id=="

// pinServices decides which services must stay on one node, because only that node has a directory of theirs.
func (p *Plan) pinServices() {
	p.pins = make(map[string]*api.NodeSources)
	for i := range p.decisions {
		if d := &p.decisions[i]; d.fate == stays && p.isData(d.bind) {
			p.keepPin(d)
		}
	}
	for i := range p.decisions {
		d := &p.decisions[i]
		p.checkBridge(d)
		if d.fate == created && !isGlobal(d.service) {
			d.node = p.nodeOfOverlap(d)
		}
		if d.node == nil {
			continue
		}
		if pin := p.pins[d.service.Name]; pin != nil && pin != d.node {
			d.refuse("is only on %s, but another directory of the service is only on %s; move them to the same node",
				d.node.Name, pin.Name)
		} else if volume, nodes := p.volumeElsewhere(d); volume != "" {
			d.refuse("is only on %s, but the service's volume %s is on %s; move them to the same node, "+
				"for example with 'miniswarm volume move %[2]s %[1]s'", d.node.Name, volume, names(nodes))
		} else {
			p.pins[d.service.Name] = d.node
		}
	}
}

// withoutBridge follows the name of a service that gets a bridge's node, to ask where it could run otherwise.
const withoutBridge = " without bridge"

// checkBridge refuses to leave a directory behind for the node of a bridge. The leader checks the mounted volumes.
func (p *Plan) checkBridge(d *decision) {
	if d.exists || !p.isData(d.bind) || hostdata.IsSystemPath(d.Source) {
		return
	}
	holders := slices.Concat(filled(p.holdersOf(d.bind).excluded, d.Source),
		p.nodesWithVolume(p.directoryVolumeName(d.Source)), p.nodesWithVolume(p.volumeName(d.Source)))
	for _, n := range holders {
		if meets(d.service.Name+withoutBridge)(n) && !meets(d.service.Name)(n) {
			d.refuse("has data on %s, but the %s is on another node; bring the data there with 'miniswarm volume move', "+
				"or copy it and add the constraint node.hostname==NODE", n.Name, nodenetwork.Of(&d.service.TaskTemplate))
		}
	}
}

// keepPin keeps a deployed service on its node, even if other nodes have got a directory of that name since.
func (p *Plan) keepPin(d *decision) {
	id := pinOf(p.deployed(d.service), d.service)
	if _, wasBound := findMount(p.deployed(d.service), isBindOf(d.Source)); id == "" || !wasBound {
		return
	}
	if p.isOutdatedOn(id, d.Source) { // the service follows the volume
		return
	}
	if n := p.node(id); n != nil && meets(d.service.Name)(n) {
		d.node = n
		return
	}
	at := p.holdersOf(d.bind)
	switch copies := filled(at.have, d.Source); {
	case len(copies) == 0:
		d.refuse("is on a node that was removed or does not meet the constraints; copy it to one that does; "+
			"to start without the data, run 'miniswarm service rm %s' first", d.service.Name)
		return
	case len(copies) == 1 && len(at.have)+len(at.lack)+len(at.unreachable) > 1:
		d.node = copies[0]
	}
	d.why = "the node with the service's data was removed or does not meet the constraints, so that data stays behind"
}

// node returns the node with an id, or nil.
func (p *Plan) node(id string) *api.NodeSources {
	if i := slices.IndexFunc(p.Nodes, func(n api.NodeSources) bool { return n.ID == id }); i >= 0 {
		return &p.Nodes[i]
	}
	return nil
}

// pinOf returns the id of the node to which an earlier deployment has tied a service, "" if there is none.
func pinOf(deployed, written *swarm.ServiceSpec) string {
	for _, c := range constraintsOf(deployed) {
		if id, ok := strings.CutPrefix(c, pinPrefix); ok && !slices.Contains(constraintsOf(written), c) {
			return id
		}
	}
	return ""
}

// nodeOfOverlap returns the only node with a directory that a created directory is a part of, or nil.
func (p *Plan) nodeOfOverlap(d *decision) *api.NodeSources {
	if d.exists { // its volume holds the service now, so the constraint only has to stay as it is
		if n := p.node(pinOf(p.deployed(d.service), d.service)); n != nil && meets(d.service.Name)(n) {
			return n
		}
		return nil
	}
	for _, o := range p.decisions {
		if o.fate == stays && p.overlap(o.Source, d.Source) {
			if have := p.holdersOf(o.bind).have; len(have) == 1 && meets(d.service.Name)(have[0]) {
				return have[0]
			}
		}
	}
	return nil
}

// volumeElsewhere returns a volume that the service would leave behind on its way to the decision's node.
func (p *Plan) volumeElsewhere(d *decision) (name string, nodes []*api.NodeSources) {
	if pinOf(p.deployed(d.service), d.service) == d.node.ID {
		return "", nil // it is there already
	}
	volumes := localVolumes(d.service)
	for _, o := range p.decisions {
		if o.service == d.service && (o.fate == created || o.fate == seeded) {
			volumes = append(volumes, p.volumeOf(o))
		}
	}
	for _, name := range volumes {
		if nodes := p.nodesWithVolume(name); len(nodes) > 0 && !slices.Contains(nodes, d.node) {
			return name, nodes
		}
	}
	return "", nil
}

func (d *decision) refuse(format string, args ...any) {
	d.fate, d.why = refused, refuse(format, args...).why
}
