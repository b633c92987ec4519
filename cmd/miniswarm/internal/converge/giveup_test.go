package converge

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/service/outcome"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
)

// attempts returns the tasks of a replica that ends in a state every five seconds. The history has some ended tasks.
func attempts(end swarm.TaskState, history, upTo int) func(int) []swarm.Task {
	return func(second int) (tasks []swarm.Task) {
		n := min(second/5, upTo)
		for i := max(0, n-history); i < n; i++ {
			tasks = append(tasks, attempt(i, end))
		}
		if n == upTo {
			return append(tasks, attempt(n, swarm.TaskStateRunning))
		}
		return append(tasks, attempt(n, swarm.TaskStateReady))
	}
}

func attempt(n int, state swarm.TaskState) swarm.Task {
	at := time.Unix(int64(n), 0)
	return swarm.Task{
		ID: fmt.Sprint(n), Slot: 1, Meta: swarm.Meta{CreatedAt: at, UpdatedAt: at},
		DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: state},
	}
}

func stays(state swarm.TaskState) func(int) []swarm.Task {
	return func(int) []swarm.Task { return []swarm.Task{attempt(0, state)} }
}

func pendingWith(err string) func(int) []swarm.Task {
	t := attempt(0, swarm.TaskStatePending)
	t.Status.Err = err
	return func(int) []swarm.Task { return []swarm.Task{t} }
}

func TestWhenTheWaitEnds(t *testing.T) {
	const never = 600
	failed, keepsFailing := swarm.TaskStateFailed, outcome.ErrKeepsFailing
	for name, tt := range map[string]struct {
		tasks   func(second int) []swarm.Task
		policy  swarm.RestartPolicy
		labels  map[string]string
		patient bool
		want    error
		second  int
	}{
		"crash loop":      {tasks: attempts(failed, 4, never), want: keepsFailing, second: 20},
		"no task history": {tasks: attempts(failed, 0, never), want: keepsFailing, second: 20},
		"rejected":        {tasks: attempts(swarm.TaskStateRejected, 1, never), want: keepsFailing, second: 20},
		"exits with 0":    {tasks: attempts(swarm.TaskStateComplete, 4, never), want: keepsFailing, second: 20},
		"recovers":        {tasks: attempts(failed, 4, 3), second: never},
		"with --timeout":  {tasks: attempts(failed, 4, never), patient: true, second: never},
		"no node":         {tasks: stays(swarm.TaskStatePending), want: outcome.ErrBlocked, second: 30},
		"long delay":      {tasks: stays(swarm.TaskStateReady), want: outcome.ErrBlocked, second: 30},
		"the old replica finishes its requests": {
			tasks: stays(swarm.TaskStateReady), labels: map[string]string{"miniswarm.domain": "a.test"},
			want: outcome.ErrBlocked, second: 150,
		},
		"slow pull":        {tasks: stays(swarm.TaskStatePreparing), second: never},
		"slow start":       {tasks: stays(swarm.TaskStateStarting), second: never},
		"its volume moves": {tasks: pendingWith(statuscode.VolumeMoving.Text("data")), patient: true, second: never},
		"its volume is on two nodes": {
			tasks: pendingWith(statuscode.VolumeUndecided.Text("why")), patient: true,
			want: outcome.ErrNeedsData, second: 2,
		},
		"attempts allowed": {
			tasks: attempts(failed, 4, 8), policy: swarm.RestartPolicy{MaxAttempts: new(uint64(9))}, second: never,
		},
		"no restart": {
			tasks: stays(failed), policy: swarm.RestartPolicy{Condition: "none"}, patient: true,
			want: outcome.ErrNoRestart, second: 5,
		},
	} {
		m := newServiceMonitor(t.Context())
		m.patient = tt.patient
		var svc swarm.Service
		svc.Spec.Labels, svc.Spec.TaskTemplate.RestartPolicy = tt.labels, &tt.policy
		var err error
		second := 0
		for ; second < never; second++ {
			if err = m.observe(svc, tt.tasks(second), time.Unix(int64(second), 0)); err != nil {
				break
			}
		}
		if err != tt.want || second != tt.second {
			t.Errorf("%s: %v after %d s, want %v after %d s", name, err, second, tt.want, tt.second)
		}
	}
}

func TestRefusedPullsNameTheFlag(t *testing.T) {
	for text, want := range map[string]bool{
		`No such image: r/a:1 (Head "http://r/v2/a/manifests/1": no basic auth credentials)`: true,
		`No such image: a (pull access denied for a, repository does not exist)`:             true,
		`No such image: r/a:1 (Head "https://r/v2/a/manifests/1": unauthorized)`:             true,
		`No such image: r/a:1 (denied: access forbidden)`:                                    true,
		`exec: "/a": permission denied`:                                                      false,
	} {
		if got := withTaskAdvice("web", text); strings.Contains(got, "--with-registry-auth") != want {
			t.Errorf("advice: %s", got)
		}
	}
}

// fixedTasks answers every request for tasks with the same ones.
type fixedTasks struct {
	client.APIClient
	tasks []swarm.Task
}

func (f *fixedTasks) TaskList(context.Context, swarm.TaskListOptions) ([]swarm.Task, error) {
	return f.tasks, nil
}

func TestFailuresCountOnceTheRestOfTheStackRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &fixedTasks{tasks: stays(swarm.TaskStatePreparing)(0)}
		w := Waiter{Client: db, Changes: Changes{Written: []string{"web", "db"}}}
		m, web := newServiceMonitor(t.Context()), attempts(swarm.TaskStateFailed, 4, 1000)
		second := 0
		for ; second < 600 && m.check(t.Context(), w, swarm.Service{ID: "web"}, web(second)) == nil; second++ {
			if second == 117 {
				db.tasks = stays(swarm.TaskStateRunning)(0)
			}
			time.Sleep(time.Second)
		}
		if second != 135 { // the fourth failure after that
			t.Errorf("the wait ended after %d s", second)
		}
	})
}

// removedService is a cluster that no longer has any service.
type removedService struct{ client.APIClient }

func (removedService) ServiceInspectWithRaw(
	context.Context, string, swarm.ServiceInspectOptions,
) (swarm.Service, []byte, error) {
	return swarm.Service{}, nil, cerrdefs.ErrNotFound
}

func TestServiceRemovedDuringTheWait(t *testing.T) {
	err := newServiceMonitor(t.Context()).outcome(t.Context(), Waiter{Client: removedService{}}, "web", nil)
	if want := "service web was removed during the wait: not found"; fmt.Sprint(err) != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestFailuresFromAClockThatWasAhead(t *testing.T) {
	now := time.Unix(1e9, 0)
	future := now.AddDate(1, 0, 0)
	failed := swarm.Task{ID: "t", Slot: 1, Status: swarm.TaskStatus{State: swarm.TaskStateFailed}}
	failed.Meta = swarm.Meta{Version: swarm.Version{Index: 2}, CreatedAt: future, UpdatedAt: future}
	for _, c := range []struct {
		index   uint64
		updated time.Time
		counts  bool
	}{{1, future, true}, {3, now, false}} {
		svc := swarm.Service{Meta: swarm.Meta{Version: swarm.Version{Index: c.index}, UpdatedAt: c.updated}}
		svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating, StartedAt: &c.updated}
		for _, clientTime := range []time.Time{now, future} {
			m := newServiceMonitor(t.Context())
			m.record(svc, []swarm.Task{failed}, clientTime)
			if (m.lastFailed != nil) != c.counts {
				t.Errorf("%+v, client at %v: failures are %v", c, clientTime, m.failures)
			}
		}
		if got := awaitsRetry(svc, failed); got == c.counts {
			t.Errorf("%+v: awaits a retry: %v", c, got)
		}
	}
}
