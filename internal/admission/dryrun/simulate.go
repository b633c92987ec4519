// Package dryrun implements --dry-run. It previews a change of services without storing anything, by applying it to a
// copy of the cluster and simulating the orchestrator and the tasks there.
package dryrun

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/explain"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/https/rules"
	"github.com/miniswarm/miniswarm/internal/image/storedimages"
	"github.com/miniswarm/miniswarm/internal/job/jobs"
	"github.com/miniswarm/miniswarm/internal/service/contentversions"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

// Request is the body of POST /miniswarm/plan: the changes to simulate.
type Request struct {
	// Networks, Secrets and Configs are created before the services. A secret or config that exists gets a version.
	Networks []network.CreateRequest
	Secrets  []Object
	Configs  []Object
	// Services are created, or updated if they have an id.
	Services []Service
	// Remove has ids or names of services.
	Remove []string
	// Unbuilt has the images that the real deployment would build, so no registry has them.
	Unbuilt []string `json:",omitempty"`
	// Release is set if the changes deploy a stack. The response then has a table.
	Release *api.BeginRequest `json:",omitempty"`
}

// Object is a secret or config. Services refer to it by its id.
type Object struct{ ID, Name string }

// Service is a service with its new specification. Rollback takes the service's previous specification instead.
type Service struct {
	ID       string `json:",omitempty"`
	Rollback bool   `json:",omitempty"`
	Spec     swarm.ServiceSpec
	// Resolved is set if the image is what the real request would have, with or without a digest.
	Resolved bool `json:",omitempty"`
	// RegistryAuth is the X-Registry-Auth header of the real request.
	RegistryAuth string `json:",omitempty"`
}

// MaxTasks returns how many tasks the services may have at a time. Their specifications must be normalized.
func (r *Request) MaxTasks(nodes int) (n uint64) {
	for i := range r.Services {
		switch m := r.Services[i].Spec.Mode; {
		case m.Replicated != nil:
			n += *m.Replicated.Replicas
		case m.ReplicatedJob != nil:
			n += *m.ReplicatedJob.TotalCompletions
		default:
			n += uint64(nodes)
		}
	}
	return n
}

// Response is the response of POST /miniswarm/plan.
type Response struct {
	// Networks, Secrets and Configs are the names of the objects that would be created before the services.
	Networks, Secrets, Configs []string `json:",omitempty"`
	// NewContent has the secrets and configs that would get new content, each as its kind, a space and its name.
	NewContent []string `json:",omitempty"`
	Services   []ServicePlan
	// MemberOrders has, for each replicated store, the services that would be updated one at a time.
	MemberOrders [][]string `json:",omitempty"`
	// PlacementGroups describes the groups of the services.
	PlacementGroups []string `json:",omitempty"`
	// Settled is set if the simulation came to its end, and not to its limit.
	Settled bool
	// Text says all of this in words.
	Text string
	// Table describes the services of a deployed stack. It is not in Text.
	Table []api.ServiceRow `json:",omitempty"`
}

// ServicePlan is what would happen to one service if all its tasks start and stop as they should.
type ServicePlan struct {
	ID, Name string
	// Action is create, update, remove, or none for an update that changes nothing.
	Action string
	// Changes are the fields of the specification that change.
	Changes []FieldChange
	// Start and Stop are the tasks that start and stop, in order. Keep counts the tasks that stay as they are.
	Start []Task
	Stop  []Task
	Keep  int
	// Waiting counts the tasks that no node can run. Lacking has the reason for each node.
	Waiting int
	Lacking []string
	// WaitsFor takes the place of Lacking if a task waits because of its volumes.
	WaitsFor string `json:",omitempty"`
	// Notes say what the service gets that its specification does not show, and what in it has no effect.
	Notes []string `json:",omitempty"`
}

// Task is a task that starts or stops, with its node and the reason for that node.
type Task struct {
	ID        string `json:",omitempty"`
	Name      string
	NodeID    string
	Node      string
	Container string `json:",omitempty"`
	Why       string `json:",omitempty"`

	step int // of the simulation in which the task starts or stops
	slot int
}

func inOrder(a, b Task) int {
	return cmp.Or(cmp.Compare(a.step, b.step), cmp.Compare(a.slot, b.slot), cmp.Compare(a.Name, b.Name))
}

// Simulation is a copy of the cluster in which changes are made.
type Simulation struct {
	World *simulate.World
	// Admit, if set, returns what is stored of the changes of one request, or refuses them.
	Admit func(*cluster.Snapshot, []cluster.Change) ([]cluster.Change, error)
	// AdmitSpec, if set, may change or refuse a spec before it is checked, and also returns notes. old may be nil.
	AdmitSpec func(_ *cluster.Snapshot, _ *swarm.ServiceSpec, old *cluster.Service) ([]string, error)
	// IsEmpty, if set, asks a node about a volume, see [volumeplace.Split].
	IsEmpty func(volumeplace.Place) bool
	// LabelsOf, if set, returns the labels of a new secret or config, of which a request has only the name.
	LabelsOf func(name string) map[string]string
	// Canary applies to each update.
	Canary specs.CanaryRequest

	before   *cluster.Snapshot
	ids      cluster.IDs
	now      time.Time
	response Response
}

// New copies the cluster.
func New(snap *cluster.Snapshot, now time.Time) *Simulation {
	return In(simulate.FromFrame(simulate.Frame{Time: now, Snapshot: snap}, simulate.Options{}))
}

// In returns a simulation that makes its changes in a world.
func In(w *simulate.World) *Simulation {
	return &Simulation{World: w, before: w.Snapshot(), ids: w.IDs(), now: w.Now()}
}

// Apply makes the requested changes, with the checks of the Engine API.
func (s *Simulation) Apply(req *Request) error {
	if req.Release != nil {
		if err := s.Free(req.Release.Freed); err != nil {
			return err
		}
	}
	for _, n := range req.Networks {
		if err := s.createNetwork(specs.Network(n)); err != nil {
			return err
		}
	}
	for _, x := range req.Secrets {
		if err := s.setContent(cluster.KindSecret, x, &s.response.Secrets); err != nil {
			return err
		}
	}
	for _, x := range req.Configs {
		if err := s.setContent(cluster.KindConfig, x, &s.response.Configs); err != nil {
			return err
		}
	}
	for _, ref := range req.Remove {
		svc, err := objects.Find[*cluster.Service](s.World.Snapshot(), cluster.KindService, ref)
		if err != nil {
			return err
		}
		p := ServicePlan{ID: svc.ID, Name: svc.Spec.Name, Action: "remove"}
		if err := s.plan(p, cluster.RemoveOf(svc)); err != nil {
			return err
		}
	}
	for _, svc := range req.Services {
		if err := s.applyService(svc); err != nil {
			return err
		}
	}
	return nil
}

// setContent creates a secret or config and adds its name to created, or gives the one that exists another version.
func (s *Simulation) setContent(k cluster.Kind, x Object, created *[]string) error {
	snap := s.World.Snapshot()
	v := contentversions.Of(snap.Object(k, x.ID))
	if current, exists := contentversions.Current(snap, k, x.Name); exists {
		v.Spec.Labels = current.Spec.Labels
		s.response.NewContent = append(s.response.NewContent, k.String()+" "+x.Name)
	} else {
		*created = append(*created, x.Name)
		if s.LabelsOf != nil {
			v.Spec.Labels = s.LabelsOf(x.Name)
		}
	}
	v.Kind, v.ID, v.Spec.Name = k, x.ID, x.Name
	return s.commit(contentversions.MakeCurrent(snap, v)...)
}

func (s *Simulation) createNetwork(spec swarm.NetworkSpec) error {
	snap := s.World.Snapshot()
	if snap.NetworkNamed(spec.Name) != nil {
		return specs.NetworkExists(spec.Name)
	}
	if err := specs.ValidateNetwork(snap, spec); err != nil {
		return err
	}
	n := &cluster.Network{}
	n.ID, n.Spec = s.ids.Next(), spec
	s.response.Networks = append(s.response.Networks, spec.Name)
	return s.commit(cluster.CreateOf(n))
}

func (s *Simulation) commit(changes ...cluster.Change) (err error) {
	if s.Admit != nil {
		if changes, err = s.Admit(s.World.Snapshot(), changes); err != nil {
			return err
		}
	}
	return s.World.Commit(changes...)
}

// plan makes the changes of one service.
func (s *Simulation) plan(p ServicePlan, changes ...cluster.Change) error {
	s.response.Services = append(s.response.Services, p)
	return s.commit(changes...)
}

// applyService creates or updates a service.
func (s *Simulation) applyService(req Service) error {
	snap := s.World.Snapshot()
	var old *cluster.Service
	if req.ID != "" {
		var err error
		if old, err = objects.Find[*cluster.Service](snap, cluster.KindService, req.ID); err != nil {
			return err
		}
	}
	notes := storedimages.Notes(snap, &req.Spec, old)
	if err := storedimages.Pin(snap, &req.Spec, old); err != nil {
		return err
	}
	if old != nil && !req.Resolved {
		keepDigest(&req.Spec, old.Spec)
	}
	if s.AdmitSpec != nil {
		kept, err := s.AdmitSpec(snap, &req.Spec, old)
		if err != nil {
			return err
		}
		notes = append(notes, kept...)
	}
	spec, changes, err := specs.Resolve(snap, req.Spec, s.ids)
	if err != nil {
		return err
	}
	if err := specs.Validate(snap, spec, old); err != nil {
		return err
	}
	if err := specs.CheckFurtherReplicas(snap, spec, old, s.IsEmpty); err != nil {
		return err
	}
	if old == nil {
		if err := specs.CheckNewName(snap, spec.Name); err != nil {
			return err
		}
		svc := &cluster.Service{}
		svc.ID, svc.Spec = s.ids.Next(), spec
		s.startRun(svc, nil)
		if spec.EndpointSpec != nil {
			svc.Endpoint.Spec = *spec.EndpointSpec
		}
		notes = serviceNotes(snap, nil, svc, notes)
		return s.plan(
			ServicePlan{ID: svc.ID, Name: spec.Name, Action: "create", Notes: notes},
			append(changes, cluster.CreateOf(svc))...)
	}
	if err := specs.CheckImmutable(snap, old, spec); err != nil {
		return err
	}
	next := *old
	if req.Rollback {
		err = specs.RollBack(&next)
	} else if err = specs.Update(&next, spec, old.Version.Index, specs.Credentials{}); err == nil {
		specs.Redeploy(snap, &next, old, s.now)
		err = specs.SetCanary(snap, &next, old, s.Canary, s.now)
	}
	if err != nil {
		return err
	}
	if err := specs.CheckLimits(snap, next.Spec, old); err != nil { // a rollback may exceed them, too
		return err
	}
	if req.Rollback {
		if err := specs.CheckDomains(snap, next.Spec, old); err != nil {
			return err
		}
		notes = append(notes, rules.KeptByRollback(old.Spec, *old.PreviousSpec)...)
	}
	s.startRun(&next, old)
	// A service that first gives up a port is updated twice. It gets one plan with all its changes.
	if first := s.before.Service(old.ID); first != nil && first.Version != old.Version {
		old = first
		s.response.Services = slices.DeleteFunc(s.response.Services, func(p ServicePlan) bool { return p.ID == old.ID })
	}
	p := ServicePlan{ID: old.ID, Name: spec.Name, Action: "update", Changes: fieldChanges(old.Spec, next.Spec)}
	p.Notes = serviceNotes(snap, old, &next, notes)
	if len(p.Changes) == 0 && slices.Equal(old.CanarySlots, next.CanarySlots) {
		p.Action = "none"
	}
	return s.plan(p, append(changes, cluster.UpdateOf(&next))...)
}

// keepDigest keeps the digest of an image whose name does not change, and the platforms. A real update looks both up in
// the registry; the client of this dry run has not.
func keepDigest(spec *swarm.ServiceSpec, old swarm.ServiceSpec) {
	if old.TaskTemplate.ContainerSpec == nil || spec.TaskTemplate.ContainerSpec == nil {
		return
	}
	pinned := old.TaskTemplate.ContainerSpec.Image
	name, _, found := strings.Cut(pinned, "@")
	if found && sameImage(name, spec.TaskTemplate.ContainerSpec.Image) {
		spec.TaskTemplate.ContainerSpec.Image = pinned
	}
	was, now := old.TaskTemplate.Placement, spec.TaskTemplate.Placement
	if found && was != nil && now != nil && len(now.Platforms) == 0 {
		placement := *now
		placement.Platforms = was.Platforms
		spec.TaskTemplate.Placement = &placement
	}
}

func sameImage(a, b string) bool {
	x, err := reference.ParseNormalizedNamed(a)
	if err != nil {
		return a == b
	}
	y, err := reference.ParseNormalizedNamed(b)
	return err == nil && reference.TagNameOnly(x).String() == reference.TagNameOnly(y).String()
}

// startRun starts the next run of a job at the simulated time. old is nil for a new service.
func (s *Simulation) startRun(svc, old *cluster.Service) {
	was := svc.JobStatus
	if old == nil {
		jobs.StartRun(svc)
	} else {
		jobs.AfterUpdate(svc, old)
	}
	if svc.JobStatus != was && !svc.JobStatus.LastExecution.IsZero() {
		svc.JobStatus.LastExecution = s.now
	}
}

// history is what has happened in a simulation.
type history struct {
	Snapshot  *cluster.Snapshot
	Decisions []orchestrator.Decision
	// Started and Ended have the step in which each task started or ended, by task id.
	Started, Ended map[string]int
	Settled        bool
}

// play steps through the world until it has settled or more returns false.
func (s *Simulation) play(more func() bool) history {
	h := history{Started: make(map[string]int), Ended: make(map[string]int)}
	s.World.ReportNow() // what is under way has ended by the time the user makes the change
	for step := 1; more(); step++ {
		f, ok := s.World.Step()
		if h.Settled = !ok; h.Settled {
			break
		}
		h.Decisions = append(h.Decisions, f.Decisions...)
		for _, ev := range f.Changes {
			switch t, ok := ev.New.(*cluster.Task); {
			case ok && cluster.Terminal(t.Status.State):
				h.Ended[t.ID] = cmp.Or(h.Ended[t.ID], step)
			case ok && t.Status.State == swarm.TaskStateRunning:
				h.Started[t.ID] = cmp.Or(h.Started[t.ID], step)
			}
		}
	}
	h.Snapshot = s.World.Snapshot()
	return h
}

// Run simulates the cluster until nothing is left to do or more returns false, and returns what happened to the
// services. more is called before each step.
func (s *Simulation) Run(more func() bool) Response {
	result := s.play(more)
	why := make(map[string]string) // by task id
	for i := range result.Decisions {
		d := &result.Decisions[i]
		for _, id := range d.Tasks {
			switch {
			case d.Placement != nil && d.Kind == orchestrator.Place:
				if t := result.Snapshot.Task(id); t != nil {
					why[id] = explain.SimulatedChoice(d.Placement, t.NodeID, t.Spec.Placement)
				}
			case why[id] == "", d.Kind == orchestrator.Place && staysWithVolumes(result.Snapshot, d.ServiceID):
				why[id] = d.Reason
			}
		}
	}
	for i := range s.response.Services {
		s.addTasks(&s.response.Services[i], &result, why)
	}
	s.response.MemberOrders = memberOrders(result.Snapshot, s.response.Services)
	s.response.PlacementGroups = placementGroups(result.Snapshot, s.response.Services)
	s.response.Settled = result.Settled
	s.response.Text = s.response.text()
	return s.response
}

// addTasks adds the tasks that start, stop and stay to the plan of their service.
func (s *Simulation) addTasks(plan *ServicePlan, result *history, why map[string]string) {
	after := result.Snapshot
	stopsFirst := func(d orchestrator.Decision) bool { return d.ServiceID == plan.ID && d.StopsFirst }
	if i := slices.IndexFunc(result.Decisions, stopsFirst); i >= 0 {
		plan.Notes = append(plan.Notes, result.Decisions[i].Reason)
	}
	for t := range s.before.TasksOfService(plan.ID) {
		if !isLive(t) {
			continue
		}
		if now := after.Task(t.ID); now != nil && isLive(now) {
			if t.NodeID != "" || now.NodeID == "" {
				plan.Keep++
			}
			continue
		}
		stop := s.describe(plan, t)
		stop.step = result.Ended[t.ID]
		plan.Stop = append(plan.Stop, stop)
	}
	var waiting *cluster.Task
	for t := range after.TasksOfService(plan.ID) {
		if !isLive(t) && t.Status.State != swarm.TaskStateComplete {
			continue
		}
		old := s.before.Task(t.ID)
		switch {
		case t.NodeID == "":
			plan.Waiting++
			waiting = t
		case old == nil || old.NodeID == "":
			start := s.describe(plan, t)
			start.Why, start.step = why[t.ID], result.Started[t.ID]
			if old == nil {
				start.ID = "" // made up by the simulation
			}
			plan.Start = append(plan.Start, start)
		}
	}
	slices.SortFunc(plan.Stop, inOrder)
	slices.SortFunc(plan.Start, inOrder)
	if waiting != nil && (volumeplace.Waits(waiting.Status.Err) || inGroup(after, plan.ID)) {
		plan.WaitsFor = waiting.Status.Err
	} else if waiting != nil {
		d := scheduler.FromSnapshot(after).Explain(waiting, s.now)
		plan.Lacking = explain.Unsuitable(&d)
	}
}

func staysWithVolumes(snap *cluster.Snapshot, service string) bool {
	s := snap.Service(service)
	if s == nil {
		return false
	}
	return volumeplace.Pinned(snap, s) || volumeplace.InGroup(s)
}

// isLive reports whether a task runs or is to run.
func isLive(t *cluster.Task) bool { return t.Wanted() && !cluster.Terminal(t.Status.State) }

func (s *Simulation) describe(plan *ServicePlan, t *cluster.Task) Task {
	out := Task{
		ID:     t.ID,
		Name:   plan.Name + "." + t.SlotName(),
		NodeID: t.NodeID,
		Node:   s.before.NodeName(t.NodeID),
		slot:   t.Slot,
	}
	if t.Status.ContainerStatus != nil {
		out.Container = t.Status.ContainerStatus.ContainerID
	}
	return out
}
