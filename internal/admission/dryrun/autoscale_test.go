package dryrun

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

// scaledWorld has the service web, with autoscaling. Its changes pass the same steps as those of the API.
type scaledWorld struct {
	*simulate.World
	t *testing.T
}

func scaledSpec(image string) swarm.ServiceSpec {
	return swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: "web", Labels: map[string]string{cluster.LabelAutoscale: "min=2,max=8,cpu=1"}},
		TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}},
		UpdateConfig: &swarm.UpdateConfig{Parallelism: 1, Delay: 10 * time.Second, FailureAction: "rollback"},
	}
}

func newScaledWorld(t *testing.T) scaledWorld {
	w := scaledWorld{simulate.New(simulate.Options{}), t}
	if err := w.Join(make([]simulate.Machine, 3)...); err != nil {
		t.Fatal(err)
	}
	return w
}

func (w scaledWorld) web() *cluster.Service { return w.Snapshot().ServiceNamed("web") }

func (w scaledWorld) wait(d time.Duration) {
	for range w.Until(w.Now().Add(d)) {
	}
}

func (w scaledWorld) deploy(s Service) {
	w.t.Helper()
	if w.web() != nil {
		s.ID = w.web().ID
	}
	if err := ApplyTo(w.World, &Request{Services: []Service{s}}); err != nil {
		w.t.Fatal(err)
	}
}

func (w scaledWorld) autoscale(replicas int) {
	if err := w.Commit(cluster.UpdateOf(w.web().Scaled(replicas, "load", w.Now()))); err != nil {
		w.t.Fatal(err)
	}
}

// runs checks the replicas, and returns their tasks.
func (w scaledWorld) runs(replicas int, image string) map[string]bool {
	w.t.Helper()
	w.wait(10 * time.Minute)
	tasks := map[string]bool{}
	for t := range w.Snapshot().TasksOfService(w.web().ID) {
		if t.Running() && t.Spec.ContainerSpec.Image == image {
			tasks[t.ID] = true
		}
	}
	if has := settings.Replicas(&w.web().Spec); len(tasks) != replicas || has != replicas {
		w.t.Fatalf("%d of %d replicas run %s, want %d", len(tasks), has, image, replicas)
	}
	return tasks
}

func TestDeploymentsAndRollbacksKeepTheAutoscaledCount(t *testing.T) {
	w := newScaledWorld(t)
	w.deploy(Service{Spec: scaledSpec("app:1")})
	first := w.runs(2, "app:1")
	w.autoscale(4)
	grown := w.runs(4, "app:1")
	for id := range first {
		if !grown[id] {
			t.Errorf("scaling replaced task %s", id)
		}
	}
	w.deploy(Service{Spec: scaledSpec("app:1")})
	if !maps.Equal(grown, w.runs(4, "app:1")) || w.web().PreviousSpec != nil {
		t.Errorf("an unchanged deployment changed tasks, or the previous spec: %v", w.web().PreviousSpec)
	}

	w.deploy(Service{Spec: scaledSpec("app:2")})
	w.wait(15 * time.Second)
	status := *w.web().UpdateStatus
	w.autoscale(6)
	w.wait(time.Second)
	if now := w.web().UpdateStatus; status.State != swarm.UpdateStateUpdating || !reflect.DeepEqual(*now, status) {
		t.Errorf("the update was %+v, and is %+v", status, now)
	}
	w.runs(6, "app:2")
	w.autoscale(5)
	w.deploy(Service{Spec: scaledSpec("app:2"), Rollback: true})
	w.runs(5, "app:1")
}

func TestAnAutomaticRollbackKeepsTheAutoscaledCount(t *testing.T) {
	w := newScaledWorld(t)
	w.deploy(Service{Spec: scaledSpec("app:1")})
	w.runs(2, "app:1")
	w.deploy(Service{Spec: scaledSpec("app:2")})
	w.wait(4 * time.Second) // the first new replica is within its monitor period
	w.autoscale(5)
	for task := range w.Snapshot().Tasks() {
		if task.Spec.ContainerSpec.Image == "app:2" {
			failed := swarm.TaskStatus{State: swarm.TaskStateFailed, Timestamp: w.Now(), Err: "exit 1"}
			if err := w.Commit(cluster.PatchTask(task.ID, cluster.TaskPatch{Status: &failed})); err != nil {
				t.Fatal(err)
			}
		}
	}
	w.runs(5, "app:1")
}

func TestReplicasWithoutANodeGoFirst(t *testing.T) {
	w, spec := newScaledWorld(t), scaledSpec("app:1")
	spec.TaskTemplate.Placement = &swarm.Placement{MaxReplicas: 1}
	w.deploy(Service{Spec: spec})
	w.autoscale(3)
	placed := w.runs(3, "app:1")
	w.autoscale(5)
	w.wait(time.Minute)
	w.autoscale(3)
	if !maps.Equal(placed, w.runs(3, "app:1")) {
		t.Error("a replica that ran was removed in place of one without a node")
	}
}

func TestDryRunsOfAutoscaling(t *testing.T) {
	const volume = `"TaskTemplate": {"ContainerSpec": {"Mounts": [{"Type": "volume", "Source": "data", "Target": "/d"}]}}`
	for edit, want := range map[string]string{
		`{}`: "note: autoscaling sets the number of replicas, from 2 to 8 based on load, starting from 2",
		`{"Mode": {"Replicated": {"Replicas": 0}}}`:                               "autoscaling is paused",
		`{"Mode": {"Global": {}}}`:                                                "only a replicated service can have",
		`{"Mode": {"ReplicatedJob": {}}}`:                                         "has the mode replicated-job",
		`{"Labels": {"miniswarm.autoscale": "max=2"}}`:                            "a target is missing; use min=2,max=12",
		`{"Labels": {"miniswarm.autoscale": "off"}, "Mode": {"Global": {}}}`:      "would be created",
		`{` + volume + `}`:                                                        "local volume data cannot have",
		`{` + volume + `, "Labels": {"miniswarm.stay-with-volumes": "false"}}`:    "starting from 2",
		`{"TaskTemplate": {"Resources": {"Limits": {"NanoCPUs": 500000000}}}}`:    "targets 0.4 CPUs per replica",
		`{"EndpointSpec": {"Ports": [{"TargetPort": 1, "PublishMode": "host"}]}}`: "nothing tells its clients",
	} {
		spec := scaledSpec("app:1")
		if err := json.Unmarshal([]byte(edit), &spec); err != nil {
			t.Fatal(err)
		}
		sim := In(newScaledWorld(t).World)
		err := specs.Normalize(&spec, specs.MaxAPIVersion)
		if err == nil {
			err = sim.Apply(&Request{Services: []Service{{Spec: spec}}})
		}
		if got := fmt.Sprint(err, sim.Run(func() bool { return true }).Text); !strings.Contains(got, want) {
			t.Errorf("%s: %s\nwant ...%s...", edit, got, want)
		}
	}
}
