package statuscode

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Except for the ready timeout, these are the texts of 7eaade2a. Only add rows.
func TestCauseComesFromTheFieldOrTheStoredText(t *testing.T) {
	for cause, status := range map[cluster.Cause]swarm.TaskStatus{
		"":                         {Message: "started", Err: "task: non-zero exit (1)"},
		cluster.CauseEvicted:       {Message: "task rejected by constraint enforcer"},
		cluster.CauseVolumeMoving:  {Err: "its volume data is being moved"},
		cluster.CauseVolumeLost:    {Err: "its volume data was on node vm1, which was removed; to start without"},
		cluster.CauseVolumeMissing: {Err: "its volume data was on node vm1, which no longer has it; to go on"},
		cluster.CauseReadyTimeout:  {Err: "not ready after 5m0s: nothing listens, unlike with the old replicas"},
	} {
		stored, reworded := &cluster.Task{}, &cluster.Task{Details: &cluster.StatusDetails{Cause: cause}}
		stored.Status, reworded.Status = status, swarm.TaskStatus{Message: "other", Err: "words"}
		if a, b := CauseOf(stored), CauseOf(reworded); a != cause || b != cause {
			t.Errorf("want %q, got %q from the text and %q from the field", cause, a, b)
		}
	}
}

// These are the texts of 7eaade2a. Only add rows.
func TestUpdateComesFromTheFieldOrTheStoredText(t *testing.T) {
	const (
		worse  = "because the new replicas answer worse: 9 of 9 requests failed, and 0 of 9 with the old ones"
		failed = "due to failure or early termination of task t1"
		waits  = "; rollback waits: no room"
	)
	type details = cluster.UpdateDetails
	began := time.Unix(1_700_000_000, 0)
	for text, want := range map[string]details{
		"update in progress":          {},
		"manually requested rollback": {},
		"rollback completed":          {},

		"error rate: within the limit; update waits: no room":        {ErrorRate: cluster.ErrorRateFine},
		"error rate: high in old and new replicas alike":             {ErrorRate: cluster.ErrorRateShared},
		"error rate: high in new replicas, nothing to compare with":  {ErrorRate: cluster.ErrorRateAlone},
		"update completed; error rate: not judged, too few requests": {ErrorRate: cluster.ErrorRateUnjudged},

		"update paused " + worse:              {ErrorRate: cluster.ErrorRateWorse},
		"update rolled back " + worse + waits: {ErrorRate: cluster.ErrorRateWorse, RolledBack: true, Why: worse},
		"rollback paused " + failed:           {FailedTask: "t1"},

		"rollback completed: update rolled back " + failed: {FailedTask: "t1", RolledBack: true, Why: failed},
	} {
		s := &cluster.Service{}
		s.UpdateStatus = &swarm.UpdateStatus{StartedAt: &began, Message: text}
		if got := UpdateOf(s); got != want {
			t.Errorf("%q says %+v, want %+v", text, got, want)
		}
		SetUpdate(s, swarm.UpdateStatus{StartedAt: &began, Message: "other words"}, want)
		if want.StartedAt = began; UpdateOf(s) != want {
			t.Errorf("got %+v, want %+v", UpdateOf(s), want)
		}
		for _, next := range []*swarm.UpdateStatus{nil, {}, {StartedAt: new(began.Add(time.Second))}} {
			if s.UpdateStatus = next; UpdateOf(s) != (details{}) {
				t.Errorf("the next update %+v has the details %+v", next, UpdateOf(s))
			}
		}
	}
}
