package top

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/study/scenario"
)

func TestTopFitsTheScreenAndShowsWhatFails(t *testing.T) {
	for nodes, row := range map[int]string{4: `node1 \* +ready +unknown +unknown +50% +0% .* AA`,
		500: `node1\.\.node\d+ +1 down .* A\d+`} {
		s, err := scenario.Parse("top", fmt.Appendf(nil, `nodes: %d
subnet_size: 16
stack:
  services:
    api: {image: a, deploy: {replicas: %[1]d, resources: {reservations: {cpus: "1"}}}}
    big: {image: b, deploy: {resources: {reservations: {cpus: "9"}}}}
    crash: {image: c, deploy: {restart_policy: {condition: none}}}
events: [tasks: {image: c, do: crash}, {at: 5s, fail: node4}]`, nodes))
		if err != nil {
			t.Fatal(err)
		}
		w, err := s.World()
		if err != nil {
			t.Fatal(err)
		}
		var view clusterView
		for f := range w.Until(w.Now().Add(time.Hour)) {
			view.observe(f)
		}
		text := view.text(w.Now(), 80, 23)
		for _, want := range []string{
			row, fmt.Sprintf("A api %d/%[1]d", nodes), "node4 .*is down", "big: 0/1 replicas running; no suitable node",
			`crash: 0/1 replicas running; 1 replica no longer restarted: .*\n.*exit \(1\)`,
		} {
			if !regexp.MustCompile(want).MatchString(text) {
				t.Errorf("no %s in\n%s", want, text)
			}
		}
		if strings.Count(text, "\n") > 23 || regexp.MustCompile(`.{81}`).MatchString(text) {
			t.Errorf("too large:\n%s", text)
		}
	}
}

func TestTopListsOnlyFailuresThatLast(t *testing.T) {
	for events, listed := range map[string]bool{
		"{at: 5s, fail: node4}, {at: 20s, recover: node4}":                          false,
		"tasks: {image: a, do: reject}, {at: 2s, tasks: {image: a, do: obey}}":      false,
		"tasks: {image: a, do: crash}, {at: 30s, update: {service: web, image: b}}": false,
		"tasks: {image: a, do: crash}":                                              true,
	} {
		s, err := scenario.Parse("top", []byte(`nodes: 4
stack: {services: {web: {image: a, deploy: {replicas: 4, update_config: {parallelism: 0}}}}}
events: [`+events+"]"))
		if err != nil {
			t.Fatal(err)
		}
		w, err := s.World()
		if err != nil {
			t.Fatal(err)
		}
		var view clusterView
		for second := range 80 {
			for f := range w.Until(w.Now().Add(time.Second)) {
				view.observe(f)
			}
			if text := view.text(w.Now(), 80, 23); second >= 60 && strings.Contains(text, "PROBLEMS") != listed {
				t.Fatalf("%s: after %d s:\n%s", events, second, text)
			}
		}
	}
}

func TestTopShowsUsageBeforeReservations(t *testing.T) {
	s, err := scenario.Parse("top", []byte("nodes: 2\nstack: {services: {web: {image: a}}}"))
	if err != nil {
		t.Fatal(err)
	}
	w, err := s.World()
	if err != nil {
		t.Fatal(err)
	}
	var view clusterView
	for f := range w.Until(w.Now().Add(time.Minute)) {
		view.observe(f)
	}
	snap, now, known := view.frame.Snapshot, w.Now(), usage.Known
	history := usage.NewHistory(now)
	for range 15 {
		now = now.Add(time.Second)
		history.Add(snap, now, snap.Matches(cluster.KindNode, "node1")[0].ObjectID(), usage.Report{Node: usage.Node{
			CPUs: known(2), Busy: known(2), ReplicaCPU: known(1.9), Memory: known(1), MemoryTotal: known(2),
		}})
	}
	stats := history.Stats(snap, now, nil)
	view.usage = newClusterUsage(stats)
	view.usage.problems, view.usage.listed = []problems.Finding{problems.Shortage(stats.Problems[0])}, true
	text := view.text(now, 80, 23)
	for _, want := range []string{
		`node1 \* +ready +###### 100% ###--- +50% +0% +0% `, `node2 +ready +unknown +unknown +0% +0% `,
		`PROBLEMS.*\nnode1: the CPUs are saturated`,
	} {
		if !regexp.MustCompile(want).MatchString(text) {
			t.Errorf("no %s in\n%s", want, text)
		}
	}
}

func TestTopTellsCompletedFromGivenUp(t *testing.T) {
	for state, want := range map[swarm.TaskState][]string{
		swarm.TaskStateComplete: {"migrate 0/1 (1 complete)", "No problems."},
		swarm.TaskStateShutdown: {"migrate: 0/1 replicas running; 1 replica no longer restarted: task shutdown"},
	} {
		svc, task := &cluster.Service{}, &cluster.Task{}
		svc.ID, svc.Spec.Name, svc.Spec.Mode.Replicated = "id", "migrate", &swarm.ReplicatedService{Replicas: new(uint64(1))}
		svc.Spec.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
		task.ID, task.ServiceID, task.Slot, task.Spec = "task", svc.ID, 1, svc.Spec.TaskTemplate
		task.ServiceAnnotations, task.DesiredState, task.Status.State = svc.Spec.Annotations, swarm.TaskStateShutdown, state
		store, changes := cluster.NewState(), []cluster.Change{cluster.CreateOf(svc), cluster.CreateOf(task)}
		if _, err := store.Apply(&cluster.Txn{Changes: changes}, 1); err != nil {
			t.Fatal(err)
		}
		var view clusterView
		view.frame.Snapshot = store.Snapshot()
		for _, part := range want {
			if text := view.text(time.Now(), 120, 23); !strings.Contains(text, part) {
				t.Errorf("want %q in:\n%s", part, text)
			}
		}
	}
}
