package problems

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

func TestRollbackIsAProblemUnlessTheUserAskedForIt(t *testing.T) {
	w := simulate.New(simulate.Options{})
	step := func(err error) []Finding {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		for range w.Until(w.Now().Add(time.Minute)) {
		}
		return Stored(w.Snapshot(), nil, w.Now())
	}
	change := func(edit func(*cluster.Service) error) []Finding {
		t.Helper()
		s := *w.Snapshot().Service("web")
		if err := edit(&s); err != nil {
			t.Fatal(err)
		}
		return step(w.Commit(cluster.UpdateOf(&s)))
	}
	update := func(image string) []Finding {
		return change(func(s *cluster.Service) error {
			spec := s.Spec
			spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: image}
			return specs.Update(s, spec, s.Version.Index, specs.Credentials{})
		})
	}
	s := &cluster.Service{}
	s.ID, s.Spec.Name, s.Spec.Mode.Replicated = "web", "web", &swarm.ReplicatedService{Replicas: new(uint64(2))}
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "good"}
	s.Spec.UpdateConfig = &swarm.UpdateConfig{Parallelism: 1, Monitor: 5 * time.Second, FailureAction: "rollback"}
	step(w.Join(make([]simulate.Machine, 2)...))
	step(w.Commit(cluster.CreateOf(s)))
	step(w.SetBehavior(simulate.Behavior{Image: "bad", Do: simulate.Crash, After: time.Second}))

	first, second := update("bad"), update("bad")
	const says = "the update of web failed and was rolled back: task: non-zero exit"
	if len(first) != 1 || !strings.HasPrefix(first[0].Says, says) {
		t.Fatalf("after a failed update: %+v", first)
	}
	if len(second) != 1 || second[0].Subject == first[0].Subject {
		t.Errorf("the second attempt would not be reported: %+v", second)
	}
	if list := Stored(w.Snapshot(), nil, w.Now().Add(rollbackShown)); list != nil {
		t.Errorf("a day later: %+v", list)
	}
	if list := update("better"); list != nil {
		t.Errorf("after a good update: %+v", list)
	}
	if list := change(specs.RollBack); list != nil {
		t.Errorf("after the user's rollback: %+v", list)
	}
}

func TestRollbackIsFoundWhateverItsMessage(t *testing.T) {
	now := time.Now()
	s := &cluster.Service{UpdateDetails: &cluster.UpdateDetails{StartedAt: now, RolledBack: true, Why: "for a reason"}}
	s.Spec.Name, s.UpdateStatus = "web", &swarm.UpdateStatus{StartedAt: &now, Message: "other words"}
	found := rolledBack(cluster.NewState().Snapshot(), s, now)
	if len(found) != 1 || found[0].Says != "the update of web failed and was rolled back for a reason" {
		t.Errorf("found %+v", found)
	}
}

func TestRollbackOfAStack(t *testing.T) {
	failed := cluster.Release{State: cluster.ReleaseFailed, Reason: "web fails\ndetails"}
	automatic := cluster.Release{Restores: 7, OnFailure: true}
	for name, c := range map[string]struct {
		history []cluster.Release
		age     time.Duration
		want    string
	}{
		"on failure": {[]cluster.Release{failed, automatic}, time.Hour,
			"a deployment of stack shop failed and was rolled back to release 7: web fails"},
		"interrupted": {[]cluster.Release{{State: cluster.ReleaseInterrupted}}, time.Hour,
			"release 8 of stack shop was interrupted, so only some services have it"},
		"by the user":    {[]cluster.Release{failed, {Restores: 7}}, 0, ""},
		"deployed again": {[]cluster.Release{failed, automatic, {}}, 0, ""},
		"long ago":       {[]cluster.Release{failed, automatic}, rollbackShown + time.Second, ""},
	} {
		var changes []cluster.Change
		for i, r := range c.history {
			r.ID, r.Stack, r.Number = fmt.Sprint("r", 8+i), "shop", 8+i
			changes = append(changes, cluster.CreateOf(&r))
		}
		got := ""
		for _, f := range Stored(snapshot(t, now.Add(-c.age), changes...), nil, now) {
			got += f.Says
		}
		if got != c.want {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestAFailedMigrationIsNoProblemAfterTheRollback(t *testing.T) {
	once := []string{"migrate"}
	for name, c := range map[string]struct {
		release cluster.Release
		task    swarm.TaskState
		problem bool
	}{
		"rolled back":     {cluster.Release{Restores: 1, Once: once}, swarm.TaskStateFailed, false},
		"not rolled back": {cluster.Release{Once: once}, swarm.TaskStateFailed, true},
		"no migration":    {cluster.Release{Restores: 1}, swarm.TaskStateFailed, true},
		"it is restarted": {cluster.Release{Restores: 1, Once: once}, swarm.TaskStateRunning, true},
	} {
		s, task := &cluster.Service{}, &cluster.Task{}
		s.ID, s.Spec.Name, s.Spec.Labels = "s", "migrate", map[string]string{cluster.LabelStack: "shop"}
		s.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
		task.ID, task.ServiceID, task.Status.State, task.DesiredState = "t", "s", c.task, swarm.TaskStateRunning
		c.release.ID, c.release.Stack = "r", "shop"
		snap := snapshot(t, now, cluster.CreateOf(s), cluster.CreateOf(task), cluster.CreateOf(&c.release))
		if list := Stored(snap, nil, now); (len(list) > 0) != c.problem {
			t.Errorf("%s: %+v", name, list)
		}
	}
}

// A migration that fails after the monitor period pauses no update.
func TestASlowMigrationIsNoProblemAfterTheRollback(t *testing.T) {
	for restores, isProblem := range []bool{true, false} {
		s, task := &cluster.Service{}, &cluster.Task{}
		s.ID, s.Spec.Name, s.Spec.Labels = "s", "migrate", map[string]string{cluster.LabelStack: "shop"}
		s.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
		s.Spec.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
		s.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateCompleted}
		task.ID, task.ServiceID, task.Slot, task.Spec = "t", "s", 1, s.Spec.TaskTemplate
		task.Status.State, task.DesiredState = swarm.TaskStateFailed, swarm.TaskStateShutdown
		r := &cluster.Release{ID: "r", Stack: "shop", Restores: restores, Once: []string{"migrate"}}
		snap := snapshot(t, now, cluster.CreateOf(s), cluster.CreateOf(task), cluster.CreateOf(r))
		if list := Stored(snap, nil, now); (len(list) > 0) != isProblem {
			t.Errorf("restores %d: %+v", restores, list)
		}
	}
}

func TestAPausedUpdateNamesItsCauseAndRelease(t *testing.T) {
	s, task := &cluster.Service{}, &cluster.Task{}
	s.ID, s.Spec.Name, s.Spec.Labels = "s", "web", map[string]string{cluster.LabelStack: "shop"}
	s.UpdateStatus = &swarm.UpdateStatus{
		State: swarm.UpdateStatePaused, Message: "update paused due to failure or early termination of task t",
	}
	task.ID, task.ServiceID, task.Status.Err = "t", "s", "nothing listens"
	for state, want := range map[cluster.ReleaseState]string{
		cluster.ReleaseFailed:    "roll back release 2: 'miniswarm stack rollback shop'",
		cluster.ReleaseSucceeded: "'miniswarm service rollback web'",
	} {
		r := &cluster.Release{ID: "r", Stack: "shop", Number: 2, State: state}
		found, _ := failingServices(snapshot(t, now, cluster.CreateOf(s), cluster.CreateOf(task), cluster.CreateOf(r)), now)
		if got := fmt.Sprint(found); !strings.Contains(got, "is paused: nothing listens") || !strings.Contains(got, want) {
			t.Errorf("after a release that %s: %s", state, got)
		}
	}
}

func TestAFailedReleaseIsOneFindingUntilItIsRepaired(t *testing.T) {
	const domain = "the release has broken a domain: https://shop.test returns 404 Not Found"
	spec := func(image string) (s swarm.ServiceSpec) {
		s.Name, s.Labels = "web", map[string]string{cluster.LabelStack: "shop"}
		s.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: image}
		s.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(0))}
		return s
	}
	for name, c := range map[string]struct {
		reason, runs string
		onFailure    bool
		replicas     uint64 // in the release
		age          time.Duration
		want         int
	}{
		"a broken domain":                   {reason: domain, runs: "bad", want: 1},
		"an automatic rollback has failed":  {reason: domain, runs: "bad", onFailure: true, want: 1},
		"scaled since":                      {reason: domain, runs: "bad", replicas: 2, want: 1},
		"repaired by service update":        {reason: domain, runs: "good"},
		"long ago":                          {reason: domain, runs: "bad", age: rollbackShown + time.Second},
		"the service's own alert has ended": {reason: "service web: a replica keeps failing", runs: "bad"},
	} {
		s := &cluster.Service{Service: swarm.Service{ID: "web", Spec: spec(c.runs)}}
		r := &cluster.Release{
			ID: "r", Stack: "shop", Number: 2, State: cluster.ReleaseFailed, Reason: c.reason, Written: true,
			OnFailure: c.onFailure, Services: []swarm.ServiceSpec{spec("bad")},
		}
		r.Services[0].Mode.Replicated.Replicas = &c.replicas
		found := Stored(snapshot(t, now.Add(-c.age), cluster.CreateOf(s), cluster.CreateOf(r)), nil, now)
		if len(found) != c.want || c.want > 0 && found[0].Says != "release 2 of stack shop failed: "+domain {
			t.Errorf("%s: %+v", name, found)
		}
	}
}
