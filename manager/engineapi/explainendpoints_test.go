package engineapi

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/explain"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

// contains checks that a response has all the texts.
func contains(t *testing.T, response string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(response, text) {
			t.Errorf("%q is not in:\n%s", text, response)
		}
	}
}

func TestExplain(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	svc := aService("svc1", "web", 3)
	svc.Spec.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: &swarm.Resources{MemoryBytes: 1 << 30}}
	small := aNode("node3", "vm3")
	small.Description.Resources.MemoryBytes = 1 << 28
	pending := aTask("task3", svc, 3, "", swarm.TaskStatePending)
	pending.Status.Err = "no suitable node (insufficient resources on 3 nodes)"
	old := aTask("task0", svc, 1, "node2", swarm.TaskStateFailed)
	old.DesiredState, old.Status.Err = swarm.TaskStateShutdown, "task: non-zero exit (1)"
	w.control.put(t, aNode("node1", "vm1"), aNode("node2", "vm2"), small, svc,
		aTask("task1", svc, 1, "node1", swarm.TaskStateRunning),
		aTask("task2", svc, 2, "node1", swarm.TaskStateRunning),
		pending, old)
	w.control.decisions["task1"] = []orchestrator.Decision{
		{Kind: orchestrator.ScaleUp, ServiceID: "svc1", Tasks: []string{"task1"}, Reason: "slot 1 of web is empty"},
		{
			Kind:      orchestrator.Place,
			ServiceID: "svc1",
			Tasks:     []string{"task1"},
			Reason:    "scheduler assigned task to node",
			Placement: &scheduler.Decision{
				Wanted:      1,
				Placed:      1,
				Nodes:       3,
				Winners:     []scheduler.Choice{{NodeID: "node1", Hostname: "vm1", Tasks: 1, ServiceTasks: 4}},
				WinnerNodes: 1,
			},
		},
	}

	task := must[explain.Task](w, 200, "GET", "/miniswarm/tasks/task1/explain", nil)
	if task.Task.ID != "task1" || task.Service != "web" || len(task.Recorded) != 2 || task.Now.CurrentNode != "node1" ||
		len(task.Now.Table) != 3 {
		t.Errorf("task: %+v", task)
	}
	contains(t, task.Text,
		"task task1 (web.1): running on vm1\n",
		"1 task failed before, the last one ", "ago: task: non-zero exit (1)\n",
		"scale-up: slot 1 of web is empty\n",
		"scheduled on vm1: chosen because that node had the fewest tasks of this service (4)\n",
		"If this task were scheduled again:\n"+
			"  it would go to vm2 now: vm2 has the fewest tasks of this service: 0, vm1 has 1\n"+
			"  the table does not count this task itself\n",
		"FAILS")
	waiting := must[explain.Task](w, 200, "GET", "/miniswarm/tasks/web.3.task3/explain", nil)
	if waiting.Recorded == nil {
		t.Error("without decisions, Recorded is null")
	}
	contains(t, waiting.Text, "pending, desired state running: no suitable node (insufficient resources on 3 nodes)\n",
		"The leader has no record")

	service := must[explain.Service](w, 200, "GET", "/miniswarm/services/web/explain", nil)
	if len(service.Tasks) != 3 || service.Omitted != 0 || service.Next == nil {
		t.Errorf("service: %d tasks, %d omitted, next %+v", len(service.Tasks), service.Omitted, service.Next)
	}
	if n := strings.Count(service.Text, "RANK"); n != 1 {
		t.Errorf("the ranking is shown %d times", n)
	}
	contains(t, service.Text, "For the next replica:\n  it would go to vm2 now: ")
	limited := must[explain.Service](w, 200, "GET", "/v1.41/miniswarm/services/svc1/explain?limit=1", nil)
	if len(limited.Tasks) != 1 || limited.Omitted != 2 {
		t.Errorf("limited: %d tasks, %d omitted", len(limited.Tasks), limited.Omitted)
	}
	contains(t, limited.Text, "2 more tasks not shown; use --tasks to show more\n")

	got := must[explain.Service](w, 200, "GET", "/miniswarm/services/web/explain?compact=1", nil).Text
	const want = `service web (replicated): 3 tasks
  web.1  running on vm1: chosen because that node had the fewest tasks of this service (4)
    1 task failed before, the last one TIME ago: task: non-zero exit (1)
  web.2  running on vm1
  web.3  pending, waiting for a node: no suitable node (insufficient resources on 3 nodes)
    not on vm1: needs 1 GiB of memory, 0 B free
    not on vm3: needs 1 GiB of memory, 256 MiB free
The next replica would go to vm2: it is the only suitable node
  not on vm1: needs 1 GiB of memory, 0 B free
  not on vm3: needs 1 GiB of memory, 256 MiB free
`
	if before, after, ok := strings.Cut(got, "the last one "); ok { // the fake's clock is years behind
		_, after, _ = strings.Cut(after, " ago")
		got = before + "the last one TIME ago" + after
	}
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	w.refused("GET", "/miniswarm/tasks/x/explain", nil, 404, "task x not found")
	w.refused("GET", "/miniswarm/services/x/explain", nil, 404, "service x not found")
	w.refused("GET", "/miniswarm/services/web/explain?limit=few", nil, 400,
		`invalid value for limit: "few" is not a number of tasks`)
}

func TestExplainGlobalServiceNamesUnsuitableNodes(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	svc := aService("svc1", "agent", 1)
	svc.Spec.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}}
	svc.Spec.TaskTemplate.ContainerSpec.Labels = map[string]string{cluster.LabelPrivileged: "true"}
	suitable := aNode("node1", "vm1")
	suitable.Spec.Labels = map[string]string{cluster.LabelAllow: "privileged"}
	w.control.put(t, suitable, aNode("node2", "vm2"), svc, aTask("task1", svc, 0, "node1", swarm.TaskStateRunning))
	e := must[explain.Service](w, 200, "GET", "/miniswarm/services/agent/explain?compact=1", nil)
	if len(e.Without) != 1 || e.Without[0].Hostname != "vm2" {
		t.Errorf("unsuitable nodes: %+v", e.Without)
	}
	contains(t, e.Text, "not on vm2: ")
}

// Between two attempts a service may have no other task than the failed one.
func TestExplainShowsFailedTask(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	svc := aService("svc1", "bad", 1)
	task := aTask("task1", svc, 1, "node1", swarm.TaskStateRejected)
	task.DesiredState, task.Status.Err = swarm.TaskStateReady, "No such image: nope:1"
	w.control.put(t, aNode("node1", "vm1"), svc, task)
	text := must[explain.Service](w, 200, "GET", "/miniswarm/services/bad/explain?compact=1", nil).Text
	contains(t, text, "service bad (replicated): 1 task\n", "bad.1  rejected on vm1: No such image: nope:1\n")
}

// To read all tasks of the cluster takes long: a request may do it once, not once for each task that it explains.
func TestExplainReadsTheClusterOnce(t *testing.T) {
	w := newWorld(t)
	const others, tasks = 2000, explain.MaxTasks + 2
	objects := []cluster.Object{aNode("node1", "vm1")}
	web := aService("web", "web", tasks)
	objects = append(objects, web)
	for i := range others {
		svc := aService(fmt.Sprintf("svc%d", i), fmt.Sprintf("other%d", i), 1)
		objects = append(objects, svc, aTask("task-"+svc.ID, svc, 1, "node1", swarm.TaskStateRunning))
	}
	for i := range tasks {
		objects = append(objects, aTask(fmt.Sprintf("web%d", i), web, i+1, "node1", swarm.TaskStateRunning))
	}
	w.control.put(t, objects...)
	allocations := func(limit int) float64 {
		r := httptest.NewRequest("GET", fmt.Sprintf("/?limit=%d", limit), nil)
		r.SetPathValue("id", "web")
		return testing.AllocsPerRun(1, func() {
			if err := w.api.explainService(w.control, httptest.NewRecorder(), r); err != nil {
				t.Fatal(err)
			}
		})
	}
	one, twenty := allocations(1), allocations(20)
	if one < others || twenty > 3*one {
		t.Errorf("%.0f allocations for one task, %.0f for 20", one, twenty)
	}
	e := must[explain.Service](w, 200, "GET", "/miniswarm/services/web/explain?limit=1000000&compact=1", nil)
	if len(e.Tasks) != explain.MaxTasks || e.Omitted != 2 {
		t.Errorf("without a useful limit: %d tasks, %d omitted", len(e.Tasks), e.Omitted)
	}
	contains(t, e.Text, "2 more tasks not shown, because --tasks shows at most 100\n")
	contains(t, e.Text, "Find a task with 'miniswarm service ps', then run 'miniswarm task explain' for it.\n")
}
