package engineapi

import (
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/api"
)

// A manager with 1 GiB holds 131,072 tasks. Two nodes may ask for 202,000, and 1,000 nodes for 1,200,000.
func TestTaskLimit(t *testing.T) {
	t.Parallel()
	replicas := func(n uint64) swarm.ServiceMode {
		return swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &n}}
	}
	job := func(n uint64) swarm.ServiceMode {
		one := uint64(1)
		return swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{MaxConcurrent: &one, TotalCompletions: &n}}
	}
	global := swarm.ServiceMode{Global: &swarm.GlobalService{}}
	const memory, size = "manager vm1 can hold 131072 in its 1GiB of memory", "of this size is limited to 202000"
	for _, c := range []struct {
		name         string
		nodes        int
		managerGiB   int64
		other        uint64             // replicas of another service
		before, want *swarm.ServiceMode // before is nil for a new service
		rollback     bool               // want is the previous specification
		refusal      string
	}{
		{"a million", 2, 64, 0, nil, new(replicas(1_000_000)), false, size},
		{"the benchmark's million", 1000, 23, 0, nil, new(replicas(1_000_000)), false, ""},
		{"a million on a small manager", 1000, 1, 0, nil, new(replicas(1_000_000)), false, memory},
		{"a manager of unknown size", 2, 0, 0, nil, new(replicas(202_000)), false, ""},
		{"the sum fits", 2, 1, 131_000, nil, new(replicas(72)), false, ""},
		{"the sum does not fit", 2, 1, 131_000, nil, new(replicas(73)), false, "would have 131073, and " + memory},
		{"a job", 2, 1, 0, nil, new(job(131_073)), false, memory},
		{"a job grows", 2, 1, 0, new(job(1)), new(job(131_073)), false, memory},
		{"a global service", 2, 1, 131_071, nil, &global, false, memory},
		{"scaling up to the limit", 2, 1, 72, new(replicas(130_000)), new(replicas(131_000)), false, ""},
		{"scaling up beyond it", 2, 1, 72, new(replicas(130_000)), new(replicas(131_001)), false, memory},
		{"a rollback beyond it", 2, 1, 0, new(replicas(1)), new(replicas(150_000)), true, memory},
		{"over the limit: scaling down", 2, 1, 140_000, new(replicas(9)), new(replicas(8)), false, ""},
		{"over the limit: another update", 2, 1, 140_000, new(replicas(9)), new(replicas(9)), false, ""},
		{"over the limit: a rollback", 2, 1, 140_000, new(replicas(9)), new(replicas(9)), true, ""},
		{"over the limit: scaling up", 2, 1, 140_000, new(replicas(9)), new(replicas(10)), false, memory},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t)
			manager := aManager("node1", "vm1")
			manager.Description.Resources.MemoryBytes = c.managerGiB << 30
			objects := []cluster.Object{manager, aService("svc1", "other", c.other)}
			for i := 2; i <= c.nodes; i++ {
				worker := aNode(fmt.Sprint("node", i), fmt.Sprint("vm", i))
				worker.Description.Resources.MemoryBytes = 1 << 20 // a worker's memory does not count
				objects = append(objects, worker)
			}
			w.control.put(t, objects...)
			spec, path, id := serviceSpec("web"), "/services/create", ""
			spec.Mode, spec.Labels["changed"] = *c.want, "yes"
			if c.before != nil {
				id = "svc2"
				old := aService(id, "web", 0)
				old.Spec.Mode, old.PreviousSpec = *c.before, new(spec)
				w.control.put(t, old)
				path = fmt.Sprint("/services/web/update?version=", w.control.snapshot().Service(id).Version.Index)
				if c.rollback {
					spec, path = old.Spec, path+"&rollback=previous"
				}
			}
			index := w.control.snapshot().Index()
			a := w.do("POST", path, spec)
			if c.refusal == "" {
				if a.status >= 300 {
					t.Errorf("refused: %d %s", a.status, a.body)
				}
				return
			}
			if a.status != 400 || !strings.Contains(a.message(), c.refusal) || w.control.snapshot().Index() != index {
				t.Errorf("got %d %s, want a refusal with %q that stores nothing", a.status, a.body, c.refusal)
			}
			plan := dryrun.Request{Services: []dryrun.Service{{ID: id, Spec: spec, Rollback: c.rollback}}}
			if a := w.do("POST", "/miniswarm/plan", plan); a.status < 400 {
				t.Errorf("the dry run is accepted: %.200s", a.body)
			}
		})
	}
}

// A stack is refused before its first service is created, if its services are too many together.
func TestCheckAddsUpTheTasksOfAStack(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.control.put(t, aManager("node1", "vm1"))
	req := api.CheckRequest{
		Services: []swarm.ServiceSpec{aService("", "a", 150_000).Spec, aService("", "b", 150_000).Spec},
	}
	got := must[api.CheckResponse](w, 200, "POST", "/miniswarm/check", req).Problems
	if len(got) != 1 || got[0].Name != "b" || !strings.Contains(got[0].Message, "too many tasks") {
		t.Errorf("got %+v", got)
	}
}
