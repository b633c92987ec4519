package ui

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file parses the web UI's "What if?" form into a change, such as failing a node or scaling a service, and applies
// it to a simulated cluster (simulate.World). A sandbox is such a simulation that the user can change.

const maxFormBytes = 64 << 10

// form has the fields of "What if?" as the user typed them.
type form map[string]string

// change is a checked form. A simulation and a live cluster get the same edit, so a preview shows what will be done.
type change struct {
	form              form
	kind, title       string
	nodeID, serviceID string
	editNode          func(*swarm.NodeSpec)
	editService       func(*swarm.ServiceSpec)
	create            *swarm.ServiceSpec
	machines          []simulate.Machine
	strategy          scheduler.Strategy
	// behavior says what the new tasks do in a simulation.
	behavior simulate.Behavior
	// memoryUse is what each replica of a new service uses in a simulation, 0 for next to nothing.
	memoryUse int64
	// event is a change of the traffic or the time. A sandbox plays it for at least as long as it lasts.
	event simulate.Event
	lasts time.Duration
	// warnings are those of a dry run. Apply adds most of them.
	warnings []string
}

func readChange(r io.Reader, snap *cluster.Snapshot) (*change, error) {
	var f form
	if err := json.NewDecoder(io.LimitReader(r, maxFormBytes)).Decode(&f); err != nil {
		return nil, fmt.Errorf("the form is malformed or larger than %d bytes (%w); nothing was changed: "+
			"shorten its values, or reload the page", maxFormBytes, err)
	}
	for name, value := range f {
		f[name] = strings.TrimSpace(value)
	}
	return f.change(snap)
}

func (f form) change(snap *cluster.Snapshot) (c *change, err error) {
	c = &change{kind: f["kind"], behavior: simulate.Behavior{Image: f["image"], Do: simulate.Action(f["behavior"])}}
	if image, has := f["image"]; has && image == "" {
		return nil, errors.New(`enter an image such as nginx:alpine in the field "Image"`)
	}
	if key, value, doubled := strings.Cut(f["label"], "=="); doubled {
		c.warnings = []string{fmt.Sprintf("the label's value is %q; only constraints use ==, so you may mean %s=%s",
			"="+value, key, value)}
	}
	// A link keeps the form with names in place of ids, which differ from one strategy to another.
	switch c.form = maps.Clone(f); c.kind {
	case "fail", "recover", "drain", "activate", "label":
		err = c.readNodeChange(f, snap)
	case "scale", "update", "remove", "autoscale", "users", "rate":
		err = c.readServiceChange(f, snap)
	case "deploy":
		err = c.readNewService(f)
	case "add":
		err = c.readNewNodes(f, snap)
	case string(scheduler.Spread), string(scheduler.Even), string(scheduler.Pack):
		c.title, c.strategy = "new tasks are placed with the strategy "+c.kind, scheduler.Strategy(c.kind)
	case "wait":
		err = c.readWait(f)
	case "continue":
		c.title = `"+1 min" simulates another minute`
	default:
		err = fmt.Errorf("unknown kind of change %q: reload the page", c.kind)
	}
	return c, err
}

func (c *change) readNodeChange(f form, snap *cluster.Snapshot) error {
	if f["node"] == "" {
		return errors.New(`enter the name of a node in the field "Node"`)
	}
	nodes, err := simulate.FindNodes(simulate.Frame{Snapshot: snap}, f["node"])
	if err != nil {
		return err
	}
	if len(nodes) != 1 {
		return fmt.Errorf("%q matches %d nodes: name exactly one", f["node"], len(nodes))
	}
	c.nodeID, c.title = nodes[0].ID, simulate.NodeName(snap, nodes[0].ID)
	c.form["node"] = c.title
	switch c.kind {
	case "fail":
		c.title += " fails"
	case "recover":
		c.title += " comes back"
	case "drain":
		c.title += " is drained"
		c.editNode = func(spec *swarm.NodeSpec) { spec.Availability = swarm.NodeAvailabilityDrain }
	case "activate":
		c.title += " is activated"
		c.editNode = func(spec *swarm.NodeSpec) { spec.Availability = swarm.NodeAvailabilityActive }
	case "label":
		if f.addLabel(nil) == nil {
			return errors.New("the label is missing: use KEY=VALUE, such as disk=ssd")
		}
		c.title += " gets the label " + f["label"]
		c.editNode = func(spec *swarm.NodeSpec) { spec.Labels = f.addLabel(spec.Labels) }
	}
	return nil
}

func (c *change) readServiceChange(f form, snap *cluster.Snapshot) error {
	s := cmp.Or(snap.Service(f["service"]), snap.ServiceNamed(f["service"]))
	if s == nil {
		return errors.New(`there is no such service at this step of the timeline: choose one in the field "Service"`)
	}
	c.serviceID, c.title, c.behavior.Service = s.ID, s.Spec.Name, s.Spec.Name
	c.form["service"] = s.Spec.Name
	switch c.kind {
	case "remove":
		c.title += " is removed"
	case "users", "rate":
		return c.readLoad(f, s)
	case "autoscale":
		return c.readAutoscale(f["autoscale"])
	case "scale":
		if s.Spec.Mode.Replicated == nil {
			return fmt.Errorf("%s cannot be scaled: it is a global service or a job", s.Spec.Name)
		}
		replicas, err := f.number("replicas", 0, simulate.MaxTasks)
		c.title += fmt.Sprintf(" is scaled to %d", replicas)
		c.editService = func(spec *swarm.ServiceSpec) {
			spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &replicas}
		}
		return cmp.Or(err, autoscale.CheckManualScaling(&s.Spec, int(replicas)))
	case "update":
		if s.Spec.TaskTemplate.ContainerSpec == nil {
			return fmt.Errorf("service %s runs no containers, so it has no image; choose another service", s.Spec.Name)
		}
		c.title += " gets the image " + f["image"]
		c.editService = func(spec *swarm.ServiceSpec) { spec.TaskTemplate.ContainerSpec.Image = f["image"] }
	}
	return nil
}

func (c *change) readAutoscale(policy string) error {
	off := strings.EqualFold(policy, "off")
	switch {
	case policy == "":
		return errors.New(`enter a policy such as min=2,max=12,cpu=0.5, or "off"`)
	case off:
		c.title += " is no longer autoscaled"
	default:
		c.title += " is autoscaled with " + policy
	}
	c.editService = func(spec *swarm.ServiceSpec) {
		spec.Labels = form{"label": settings.Autoscale.Label + "=" + policy}.addLabel(spec.Labels)
		if off {
			delete(spec.Labels, settings.Autoscale.Label)
		}
	}
	return nil
}

func (c *change) readNewService(f form) error {
	if f["name"] == "" {
		return errors.New(`enter a name for the new service in the field "Name"`)
	}
	replicas, replicasErr := f.number("replicas", 0, simulate.MaxTasks)
	reservations, resourcesErr := f.resources()
	use, useErr := form{"memory": f["uses"]}.resources()
	c.memoryUse = use.MemoryBytes
	task := swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: f["image"]}, Placement: &swarm.Placement{}}
	if reservations.NanoCPUs > 0 || reservations.MemoryBytes > 0 {
		task.Resources = &swarm.ResourceRequirements{Reservations: &reservations}
	}
	if f["constraint"] != "" {
		task.Placement.Constraints = []string{f["constraint"]}
	}
	if label := strings.TrimPrefix(f["spread"], "spread="); label != "" {
		if !strings.Contains(strings.ToLower(label), ".labels.") {
			label = "node.labels." + label
		}
		task.Placement.Preferences = []swarm.PlacementPreference{{Spread: &swarm.SpreadOver{SpreadDescriptor: label}}}
	}
	c.title, c.behavior.Service = f["name"]+" is deployed", f["name"]
	c.create = &swarm.ServiceSpec{
		Annotations: swarm.Annotations{Name: f["name"], Labels: f.addLabel(nil)}, TaskTemplate: task,
		Mode: swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &replicas}},
	}
	return cmp.Or(replicasErr, resourcesErr, useErr)
}

func (c *change) readNewNodes(f form, snap *cluster.Snapshot) error {
	n, countErr := f.number("count", 1, simulate.MaxNodes)
	resources, resourcesErr := f.resources()
	var m simulate.Machine
	m.Spec.Labels, m.Description.Resources = f.addLabel(nil), resources
	for other := range snap.Nodes() { // new nodes can run the same images as one that is there
		m.Description.Platform = other.Description.Platform
		m.Description.Engine.Plugins = other.Description.Engine.Plugins
		break
	}
	c.title = "the cluster gets " + humanize.Count(int(n), "new node")
	c.machines = slices.Repeat([]simulate.Machine{m}, int(n))
	return cmp.Or(countErr, resourcesErr)
}

func (f form) number(field string, least, most uint64) (uint64, error) {
	n, err := strconv.ParseUint(f[field], 10, 64)
	if err != nil || n < least || n > most {
		return 0, fmt.Errorf("invalid %s %q: enter a number from %d to %d", field, f[field], least, most)
	}
	return n, nil
}

func (f form) resources() (swarm.Resources, error) {
	const maxCPUs, maxMemory = 10_000, 100 * units.TiB // the sums over all nodes fit into an int64
	cpus, err := strconv.ParseFloat(cmp.Or(f["cpus"], "0"), 64)
	if err != nil || math.IsNaN(cpus) || cpus < 0 || cpus > maxCPUs {
		return swarm.Resources{}, fmt.Errorf("invalid CPUs %q: enter a number such as 0.5, up to %d", f["cpus"], maxCPUs)
	}
	memory, err := units.RAMInBytes(cmp.Or(f["memory"], "0"))
	if err != nil || memory != 0 && memory < units.MiB || memory > maxMemory {
		return swarm.Resources{}, fmt.Errorf("invalid memory %q: enter a size such as 512M, from 1M to 100T", f["memory"])
	}
	return swarm.Resources{NanoCPUs: int64(math.Round(cpus * 1e9)), MemoryBytes: memory}, nil
}

// addLabel adds the form's label to labels, if it has one, and returns them.
func (f form) addLabel(labels map[string]string) map[string]string {
	key, value, _ := strings.Cut(f["label"], "=")
	if key == "" {
		return labels
	}
	if labels == nil {
		labels = map[string]string{}
	}
	labels[strings.TrimSpace(key)] = strings.TrimSpace(value)
	return labels
}

// Apply makes the change in a simulation.
func (c *change) Apply(w *simulate.World) error {
	node, service := w.Snapshot().Node(c.nodeID), w.Snapshot().Service(c.serviceID)
	if c.nodeID != "" && node == nil || c.serviceID != "" && service == nil {
		return errors.New("the node or service is no longer in the sandbox: choose another one")
	}
	if c.behavior.Do != "" {
		if err := w.SetBehavior(c.behavior); err != nil {
			return err
		}
	}
	switch {
	case c.event != nil:
		return c.event.Apply(w)
	case c.editNode != nil:
		return c.updateNode(w, node)
	case c.editService != nil:
		return c.putSpec(w, service.ID, &service.Spec, c.editService)
	case c.create != nil:
		if c.memoryUse > 0 {
			w.MeasureMemory(c.create.Name, c.memoryUse)
		}
		return c.putSpec(w, "", c.create, func(*swarm.ServiceSpec) {})
	case c.strategy != "":
		return w.SetStrategy(c.strategy)
	case c.kind == "remove":
		return dryrun.ApplyTo(w, &dryrun.Request{Remove: []string{service.ID}})
	case c.kind == "add":
		return w.Join(c.machines...)
	case c.kind == "fail":
		w.Fail(node)
	case c.kind == "recover":
		w.Recover(node)
	case c.kind == "continue" && w.Traffic() != nil: // the minute may have no other step
		return pass(maxRunTime).Apply(w)
	default:
		w.Notef("%s", c.title)
	}
	return nil
}

func (c *change) updateNode(w *simulate.World, old *cluster.Node) error {
	before := w.Snapshot()
	if err := w.UpdateNodes(c.editNode, old); err != nil {
		return err
	}
	spec := &w.Snapshot().Node(old.ID).Spec
	c.warnings = slices.Concat(c.warnings, members.ActivationNotes(before, old, spec),
		volumeplace.NodeWarnings(w.Snapshot(), old, spec))
	return nil
}

// putSpec creates or updates a service with an edited deep copy of spec.
func (c *change) putSpec(w *simulate.World, id string, spec *swarm.ServiceSpec, edit func(*swarm.ServiceSpec)) error {
	planned := dryrun.Service{ID: id}
	text, err := json.Marshal(spec)
	if err == nil {
		err = json.Unmarshal(text, &planned.Spec)
	}
	if err != nil {
		return fmt.Errorf("cannot copy service %s: %w; this is a bug in miniswarm, please report it", spec.Name, err)
	}
	edit(&planned.Spec)
	notes, err := dryrun.ApplyWithNotes(w, &dryrun.Request{Services: []dryrun.Service{planned}})
	c.warnings = append(c.warnings, notes...)
	return err
}
