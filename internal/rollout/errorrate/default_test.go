package errorrate

import (
	"maps"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/settings"
)

func TestWhichServicesHaveTheDefaultLimit(t *testing.T) {
	for name, c := range map[string]struct {
		labels map[string]string
		action string
		want   bool
	}{
		"a domain":              {want: true},
		"no domain":             {labels: map[string]string{cluster.LabelDomain: ""}},
		"off":                   {labels: map[string]string{settings.UpdateMaxErrorRate.Label: "off"}},
		"a maintenance page":    {labels: map[string]string{settings.UpdateReadyTimeout.Label: "off"}},
		"failures are accepted": {action: swarm.UpdateFailureActionContinue},
	} {
		spec := swarm.ServiceSpec{UpdateConfig: &swarm.UpdateConfig{FailureAction: c.action}}
		spec.Labels = map[string]string{cluster.LabelDomain: "a.test"}
		maps.Copy(spec.Labels, c.labels)
		if limit, judged := Limit(&spec); judged != c.want || judged && limit != 0.5 || Watch(&spec) != 0 {
			t.Errorf("%s: %v, %v, and replicas are watched for %s", name, limit, judged, Watch(&spec))
		}
	}
}

// A model server needs seconds to listen, and meanwhile the remaining old replica has had all requests.
func TestTheLastOldReplicaOutlastsASlowStart(t *testing.T) {
	svc := &cluster.Service{}
	svc.ID, svc.SpecVersion.Index, svc.PreviousSpecVersion.Index = "s", 2, 1
	svc.Spec.Labels = map[string]string{cluster.LabelDomain: "a.test"}
	svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating, StartedAt: &began}
	at := func(second int) time.Time { return began.Add(time.Duration(second) * time.Second) }
	state := cluster.NewState()
	add := func(id string, version uint64, s swarm.TaskState, since int, replaces string) {
		task := &cluster.Task{ServiceAnnotations: svc.Spec.Annotations, AppliedAt: at(since), Replaces: replaces}
		task.ID, task.ServiceID, task.SpecVersion.Index, task.DesiredState, task.Status.State = id, "s", version, s, s
		task.Spec.ForceUpdate = 2 - version
		state.Restore(task)
	}
	add("stopped", 1, swarm.TaskStateShutdown, 0, "")
	add("last", 1, swarm.TaskStateRunning, -60, "")
	add("new", 2, swarm.TaskStateRunning, 5, "stopped")
	for name, c := range map[string]struct {
		new  []usage.Tally
		want bool
	}{
		"three errors, and then only trials": {seconds(5, 6, 3, 3), true},
		"one error so far":                   {seconds(8, 9, 1, 1), true},
		"three successes":                    {seconds(5, 6, 3, 0), false},
		"no request":                         {nil, false},
	} {
		tallies := map[uint64][]usage.Tally{1: seconds(-60, 10, 7, 0), 2: c.new}
		if got := KeepsLast(state.Snapshot(), svc, tallies, at(10)); got != c.want {
			t.Errorf("%s: kept: %t", name, got)
		}
	}
}

// The only replica has run since the update began.
func TestTheDefaultLimitHoldsBeforeItRejects(t *testing.T) {
	const held, worse = cluster.ErrorRateAlone, cluster.ErrorRateWorse
	good := seconds(-60, 0, 20, 0)
	passesTrial := append(seconds(0, 13, 9, 9), seconds(13, 14, 1, 0)...)
	recovers := append(seconds(0, 9, 20, 20), seconds(9, 10, 20, 0)...)
	for name, c := range map[string]struct {
		old, new      []usage.Tally
		second        int
		was, want     cluster.ErrorRate
		backendUpdate bool
	}{
		"no traffic":               {second: 20},
		"two errors":               {old: good, new: seconds(0, 2, 1, 1), second: 2},
		"three errors":             {old: good, new: seconds(0, 3, 1, 1), second: 3, want: held},
		"and no further request":   {old: good, new: seconds(0, 3, 1, 1), second: 14, was: held},
		"a trial is reported late": {old: good, new: seconds(0, 3, 1, 1), second: 9, was: held, want: held},
		"half of them fail":        {old: good, new: seconds(0, 20, 20, 10), second: 20},
		"most of them fail":        {old: good, new: seconds(0, 20, 20, 16), second: 20, want: worse},
		"during the warm-up":       {old: good, new: seconds(0, 12, 20, 20), second: 12, want: held},
		"after it":                 {old: good, new: seconds(0, 14, 20, 20), second: 14, was: held, want: worse},
		"a trial has just passed":  {old: good, new: passesTrial, second: 14, want: held},
		"it has recovered":         {old: good, new: recovers, second: 10, was: held},
		"the old version failed":   {old: seconds(-60, 0, 20, 20), new: seconds(0, 20, 20, 20), second: 20},
		"it had hardly a request":  {old: seconds(-5, 0, 1, 0), new: seconds(0, 20, 20, 20), second: 20},
		"a new leader":             {second: 9, was: held, want: held},
		"that never has a request": {second: 60, was: held},
		"its database is updated":  {old: good, new: seconds(0, 20, 20, 20), second: 20, backendUpdate: true, want: held},
	} {
		svc, db := &cluster.Service{}, &cluster.Service{}
		svc.ID, svc.SpecVersion.Index, svc.PreviousSpecVersion.Index = "s", 2, 1
		svc.Spec.Labels = map[string]string{cluster.LabelDomain: "a.test", cluster.LabelStack: "shop"}
		svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating, StartedAt: &began}
		if c.was != "" {
			svc.UpdateStatus.Message = statuscode.NoteOn(c.was)
		}
		db.ID, db.Spec.Labels = "db", map[string]string{cluster.LabelStack: "shop"}
		if c.backendUpdate {
			db.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
		}
		task := &cluster.Task{SpecVersion: svc.SpecVersion, ServiceAnnotations: svc.Spec.Annotations, AppliedAt: began}
		task.ID, task.ServiceID = "new", "s"
		task.DesiredState, task.Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
		state := cluster.NewState()
		state.Restore(db)
		state.Restore(task)
		got, now := c.was, began.Add(time.Duration(c.second)*time.Second)
		if j := Evaluate(state.Snapshot(), svc, map[uint64][]usage.Tally{1: c.old, 2: c.new}, now); j != (Evaluation{}) {
			got = j.Result
		}
		if got != c.want || IsAwaited(&svc.Service) != (c.was == held) {
			t.Errorf("%s: got %q, want %q; awaited: %v", name, got, c.want, IsAwaited(&svc.Service))
		}
	}
}
