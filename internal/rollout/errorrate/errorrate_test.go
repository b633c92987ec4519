package errorrate

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

func TestCompare(t *testing.T) {
	for name, c := range map[string]struct {
		limit    float64
		new, old Counts
		want     Outcome
	}{
		"no requests":                {0.02, Counts{}, Counts{}, TooFew},
		"one unlucky request":        {0.02, Counts{1, 1}, Counts{10000, 0}, TooFew},
		"one with a limit of 0":      {0, Counts{1000, 1}, Counts{1e6, 0}, Unsure},
		"all fail":                   {0.02, Counts{10, 10}, Counts{20, 0}, Worse},
		"a tenth fails":              {0.02, Counts{300, 30}, Counts{300, 0}, Worse},
		"a little more, by chance":   {0.02, Counts{100, 4}, Counts{1000, 0}, Unsure},
		"a little more, for certain": {0.02, Counts{10000, 400}, Counts{10000, 0}, Worse},
		"within the limit":           {0.02, Counts{1e6, 19000}, Counts{1e6, 0}, Fine},
		"both fail":                  {0.02, Counts{100, 100}, Counts{100, 100}, Shared},
		"both fail about as often":   {0.02, Counts{100, 35}, Counts{100, 30}, Shared},
		"the new ones fail less":     {0.02, Counts{1000, 100}, Counts{1000, 900}, Shared},
		"the new ones fail far more": {0.02, Counts{1000, 900}, Counts{1000, 100}, Worse},
		"nothing to compare with":    {0.02, Counts{1000, 1000}, Counts{}, Alone},
		"little to compare with":     {0.02, Counts{1000, 500}, Counts{2, 0}, Alone},
		"few, and all fail":          {0.02, Counts{10, 10}, Counts{}, Alone},
	} {
		if got := Compare(c.limit, c.new, c.old); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestChanceSeldomFailsAnUpdate(t *testing.T) {
	const updates, looks = 300, 30
	random := rand.New(rand.NewPCG(testseed.First(t)+1, 2))
	failed := func(oldRate, newRate float64, perLook int) (n int) {
		for range updates {
			var new, old Counts
			for range looks {
				for range perLook {
					new.Requests, new.Errors = new.Requests+1, new.Errors+draw(random, newRate)
					old.Requests, old.Errors = old.Requests+1, old.Errors+draw(random, oldRate)
				}
				if Compare(0.02, new, old) == Worse {
					n++
					break
				}
			}
		}
		return n
	}
	for _, perLook := range []int{1, 20} {
		for _, rates := range [][2]float64{{0, 0.02}, {0.01, 0.01}, {0.3, 0.3}} {
			if n := failed(rates[0], rates[1], perLook); n > updates/50 {
				t.Errorf("%v with %d requests a look: %d of %d updates fail", rates, perLook, n, updates)
			}
		}
	}
	if n := failed(0.01, 0.15, 20); n != updates {
		t.Errorf("only %d of %d bad updates fail", n, updates)
	}
}

func draw(random *rand.Rand, rate float64) uint64 {
	if random.Float64() < rate {
		return 1
	}
	return 0
}

var began = time.Unix(1e9, 0)

// seconds returns a tally for each second, counted from the beginning of the update.
func seconds(from, to int, requests, errors uint64) (list []usage.Tally) {
	for s := from; s < to; s++ {
		at := began.Add(time.Duration(s) * time.Second)
		list = append(list, usage.Tally{Time: at, Requests: requests, Errors: errors})
	}
	return list
}

func TestJudge(t *testing.T) {
	// Version 2 was rolled back long ago, 3 is being replaced by 4, and 5 only changed the number of replicas.
	type tallies = map[uint64][]usage.Tally
	const unjudged, fine = "error rate: not judged, too few requests", "error rate: within the limit"
	const waits = "update waits: for room"
	for name, c := range map[string]struct {
		tallies       tallies
		message, want string
		young         bool
	}{
		"bad beside good": {tallies: tallies{3: seconds(-60, 4, 20, 0), 4: seconds(1, 4, 20, 20)},
			want: "failure: because the new replicas answer worse: 60 of 60 requests failed, " +
				"and 0 of 200 with the old ones; the limit is 2% more"},
		"no old replica is left": {tallies: tallies{3: seconds(-600, -590, 5, 0), 5: seconds(1, 4, 5, 5)}, want: "failure"},
		"an earlier bad version": {
			tallies: tallies{2: seconds(-30, -20, 20, 20), 3: seconds(-20, 0, 1, 0), 4: seconds(1, 4, 20, 20)},
			want:    "failure"},
		"good": {tallies: tallies{3: seconds(-60, 4, 20, 0), 4: seconds(1, 4, 20, 0)}, want: fine},
		"errors before the update": {tallies: tallies{3: seconds(-60, 4, 20, 0),
			4: append(seconds(-30, -20, 20, 20), seconds(1, 4, 20, 0)...)}, want: fine},
		"the database has just gone": {tallies: tallies{3: append(seconds(-60, 1, 20, 0), seconds(1, 4, 20, 20)...),
			4: seconds(1, 4, 20, 20)}, want: "error rate: high in old and new"},
		"it went just before": {tallies: tallies{3: append(seconds(-60, -1, 20, 0), seconds(-1, 0, 20, 20)...),
			4: seconds(1, 4, 20, 20)}, want: "error rate: high in old and new"},
		"no traffic":       {want: unjudged},
		"no traffic yet":   {young: true},
		"said already":     {message: unjudged},
		"the update waits": {message: waits, want: unjudged + "; " + waits},
		"a new leader":     {message: fine},
		"a new leader sees only errors": {message: fine, tallies: tallies{4: seconds(1, 4, 20, 20)},
			want: "error rate: high in new replicas"},
	} {
		svc := &cluster.Service{SpecVersion: swarm.Version{Index: 5}, PreviousSpecVersion: swarm.Version{Index: 3}}
		svc.ID = "s"
		svc.Spec.Labels = map[string]string{cluster.LabelDomain: "a.test", settings.UpdateMaxErrorRate.Label: "2%"}
		svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating, StartedAt: &began, Message: c.message}
		state, now := cluster.NewState(), began.Add(4*time.Second)
		for version, taskState := range map[uint64]swarm.TaskState{2: swarm.TaskStateShutdown, 4: swarm.TaskStateRunning} {
			task := &cluster.Task{SpecVersion: swarm.Version{Index: version}, AppliedAt: began.Add(-20 * time.Second)}
			task.ID, task.ServiceID, task.DesiredState, task.Status.State = fmt.Sprint(version), "s", taskState, taskState
			task.ServiceAnnotations = svc.Spec.Annotations
			if task.Spec.ForceUpdate = 4 - version; c.young && version == 4 {
				task.AppliedAt = now
			}
			state.Restore(task)
		}
		j := Evaluate(state.Snapshot(), svc, c.tallies, now)
		got := j.Message
		if j.Failure != "" {
			got = "failure: " + j.Failure
		}
		if !IsEvaluated(&svc.Service) || !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// The only replica gets requests while it starts, and refuses them.
func TestASlowStartIsNoErrorRate(t *testing.T) {
	at := func(second int) time.Time { return began.Add(time.Duration(second) * time.Second) }
	refused := seconds(3, 11, 20, 20)
	for name, c := range map[string]struct {
		state   swarm.TaskState
		tallies []usage.Tally
		fails   bool
	}{
		"while it starts": {swarm.TaskStateStarting, refused, false},
		"afterwards":      {swarm.TaskStateRunning, append(refused, seconds(11, 20, 20, 0)...), false},
		"but errors then": {swarm.TaskStateRunning, seconds(3, 20, 20, 20), true},
	} {
		svc := &cluster.Service{SpecVersion: swarm.Version{Index: 2}, PreviousSpecVersion: swarm.Version{Index: 1}}
		svc.ID = "s"
		svc.Spec.Labels = map[string]string{cluster.LabelDomain: "a.test", settings.UpdateMaxErrorRate.Label: "2%"}
		svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating, StartedAt: &began}
		old := &cluster.Task{SpecVersion: svc.PreviousSpecVersion, AppliedAt: began}
		old.ID, old.ServiceID, old.Spec.ForceUpdate = "old", "s", 1
		old.DesiredState, old.Status.State = swarm.TaskStateShutdown, swarm.TaskStateShutdown
		next := &cluster.Task{SpecVersion: svc.SpecVersion, ServiceAnnotations: svc.Spec.Annotations, Replaces: "old"}
		next.ID, next.ServiceID, next.AppliedAt = "new", "s", at(10)
		next.DesiredState, next.Status.State = swarm.TaskStateRunning, c.state
		state := cluster.NewState()
		state.Restore(old)
		state.Restore(next)
		j := Evaluate(state.Snapshot(), svc, map[uint64][]usage.Tally{1: seconds(-60, 0, 20, 0), 2: c.tallies}, at(20))
		if (j.Failure != "") != c.fails {
			t.Errorf("%s: %+v", name, j)
		}
	}
}
