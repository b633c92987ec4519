package releases

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/stack/domaincheck"
)

// shop is a simulated cluster with the stack "shop". The image "bad" crashes, and "once:..." does its work and ends.
type shop struct {
	t *testing.T
	*simulate.World
	// outage replaces the status of the domains, unless it is 0.
	outage int
	// probes are those in the leader's memory, of the release with the ID probed.
	probes map[string][]outcome.Probe
	probed string
}

func newShop(t *testing.T) *shop {
	s := &shop{t: t, World: simulate.New(simulate.Options{}), probes: make(map[string][]outcome.Probe)}
	s.must(s.Join(simulate.Machine{Spec: swarm.NodeSpec{Role: swarm.NodeRoleManager}}, simulate.Machine{}))
	s.must(s.SetBehavior(simulate.Behavior{Image: "bad", Do: simulate.Crash}))
	return s
}

func (s *shop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func service(key, image string, edits ...func(*swarm.ServiceSpec)) swarm.ServiceSpec {
	spec := swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: "shop_" + key, Labels: map[string]string{cluster.LabelStack: "shop"}},
		TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}},
	}
	for _, edit := range edits {
		edit(&spec)
	}
	return spec
}

func replicas(n uint64) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) { s.Mode.Replicated = &swarm.ReplicatedService{Replicas: &n} }
}

func port(n uint32) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) {
		s.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 8000, PublishedPort: n}}}
	}
}

func noRestart(s *swarm.ServiceSpec) {
	s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
}

func job(s *swarm.ServiceSpec) {
	noRestart(s)
	s.Mode.ReplicatedJob = &swarm.ReplicatedJob{}
}

func goesBack(s *swarm.ServiceSpec) {
	s.UpdateConfig = &swarm.UpdateConfig{FailureAction: swarm.UpdateFailureActionRollback, Monitor: 5 * time.Second}
}

func (s *shop) stack() *Stack {
	stack := Of(s.Snapshot(), "shop", s.Now())
	stack.Before = make(map[string]int)
	domains, _ := stack.Domains()
	for _, d := range domains {
		stack.Before[d.URL()] = s.status()
	}
	return stack
}

func (s *shop) commit(txn *cluster.Txn) {
	s.t.Helper()
	if len(txn.Changes) > 0 {
		s.must(s.Commit(txn.Changes...))
	}
}

// pass lets time go by, with the leader's look at every second.
func (s *shop) pass(seconds int) {
	s.t.Helper()
	for range seconds {
		for range s.Until(s.Now().Add(time.Second)) {
		}
		for t := range s.Snapshot().Tasks() {
			if t.Running() && strings.HasPrefix(t.Spec.ContainerSpec.Image, "once:") {
				done := &swarm.TaskStatus{State: swarm.TaskStateComplete, Timestamp: s.Now()}
				s.must(s.Commit(cluster.PatchTask(t.ID, cluster.TaskPatch{Status: done})))
			}
		}
		s.settle(s.Now())
	}
}

// settle does what the leader's timer does, with one probe for each open domain.
func (s *shop) settle(now time.Time) {
	for _, stack := range All(s.Snapshot(), now) {
		if stack.AwaitsOutcome() {
			s.probe(stack)
		}
		stack.Settle()
		s.commit(stack.Txn())
		s.concludeDomainChecks()
	}
}

// concludeDomainChecks ends the services' checks that the present status passes.
func (s *shop) concludeDomainChecks() {
	snap := s.Snapshot()
	for svc := range snap.Services() {
		if !domaincheck.IsDue(snap, svc, s.Now()) {
			continue
		}
		probes := domaincheck.Probes{shopURL: slices.Repeat([]outcome.Probe{{Status: s.status()}}, 6)}
		if next := domaincheck.Conclude(snap, svc, domaincheck.Of(snap, svc).Evaluate(probes), s.Now()); next != nil {
			s.commit(&cluster.Txn{Time: s.Now(), Changes: []cluster.Change{cluster.UpdateOf(next)}})
		}
	}
}

func (s *shop) probe(stack *Stack) api.ReleaseOutcome {
	stack.Probes = s.probes
	if s.probed != stack.NewestID() || stack.Outcome(false).ServiceID != "" {
		s.probed = stack.NewestID()
		clear(s.probes)
	}
	for _, d := range stack.Outcome(false).Open {
		s.probes[d.URL()] = append(s.probes[d.URL()], outcome.Probe{Time: s.Now(), Status: s.status()})
	}
	return stack.Outcome(false)
}

// status returns what every domain gives: 200, or 404 while a task with the image "gives404" runs, and so on.
func (s *shop) status() int {
	status := 200
	for t := range s.Snapshot().Tasks() {
		if t.Running() {
			_, _ = fmt.Sscanf(t.Spec.ContainerSpec.Image, "gives%d", &status)
		}
	}
	return cmp.Or(s.outage, status)
}

// write creates or updates services, as the API does.
func (s *shop) write(specs ...swarm.ServiceSpec) {
	s.t.Helper()
	var req dryrun.Request
	for _, spec := range specs {
		svc := dryrun.Service{Spec: spec, Resolved: true}
		if old := s.Snapshot().ServiceNamed(spec.Name); old != nil {
			svc.ID = old.ID
		}
		req.Services = append(req.Services, svc)
	}
	s.must(dryrun.ApplyTo(s.World, &req))
}

func (s *shop) remove(key string) { s.must(s.Commit(cluster.RemoveOf(s.service(key)))) }

func (s *shop) service(key string) *cluster.Service { return s.Snapshot().ServiceNamed("shop_" + key) }

func (s *shop) begin(once ...string) (id string) {
	stack := s.stack()
	id = stack.Begin(api.BeginRequest{Once: once}, s.IDs()).ID
	s.commit(stack.Txn())
	return id
}

func (s *shop) report(id string, state cluster.ReleaseState, written bool) {
	s.t.Helper()
	stack := s.stack()
	_, err := stack.Report(id, api.ReleaseReport{State: state, Written: written})
	s.must(err)
	s.commit(stack.Txn())
}

// deploy is a deployment with --detach, and the minute after it.
func (s *shop) deploy(specs ...swarm.ServiceSpec) {
	s.t.Helper()
	s.finish(s.begin(), specs...)
}

func (s *shop) finish(id string, specs ...swarm.ServiceSpec) {
	s.t.Helper()
	s.write(specs...)
	s.report(id, cluster.ReleaseInterrupted, true)
	s.pass(60)
}

// rollBack makes a rollback, and lets a minute pass.
func (s *shop) rollBack(to int) api.RollbackResponse {
	s.t.Helper()
	stack := s.stack()
	response, err := stack.RollBack(api.RollbackRequest{To: to}, s.IDs())
	s.must(err)
	s.commit(stack.Txn())
	s.pass(60)
	return response
}

func (s *shop) expectRefusal(req api.RollbackRequest, want string) {
	s.t.Helper()
	if _, err := s.stack().RollBack(req, s.IDs()); err == nil || !strings.Contains(err.Error(), want) {
		s.t.Errorf("rollback %+v: got %v, want %q", req, err, want)
	}
}

// expectHistory compares the beginning of each release's line.
func (s *shop) expectHistory(want ...string) {
	s.t.Helper()
	var got []string
	for _, r := range s.stack().View().Releases {
		got = append(got, fmt.Sprintf("%d %s (%s) %s | %s", r.Number, r.State, r.Origin(),
			strings.Join(r.Changes, "; "), r.Reason))
	}
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		s.t.Errorf("the history is\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// expectRunning compares the service and image of each running task.
func (s *shop) expectRunning(want ...string) {
	s.t.Helper()
	var got []string
	for t := range s.Snapshot().Tasks() {
		if t.Running() {
			got = append(got, strings.TrimPrefix(t.ServiceAnnotations.Name, "shop_")+" "+t.Spec.ContainerSpec.Image)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		s.t.Errorf("running: %q, want %q", got, want)
	}
}

func (s *shop) taskIDs(key string) (ids []string) {
	for t := range s.Snapshot().TasksOfService(s.service(key).ID) {
		ids = append(ids, t.ID)
	}
	return ids
}
