package jobs

import (
	"strconv"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestNewestTaskAfterAClockThatWasAhead(t *testing.T) {
	now, state := time.Unix(1e9, 0), cluster.NewState()
	for i, at := range []time.Time{now.AddDate(1, 0, 0), now} {
		task := &cluster.Task{Task: swarm.Task{ID: strconv.Itoa(i), ServiceID: "job", JobIteration: &swarm.Version{}}}
		txn := &cluster.Txn{Time: at, Changes: []cluster.Change{cluster.CreateOf(task)}}
		if _, err := state.Apply(txn, uint64(i+1)); err != nil {
			t.Fatal(err)
		}
	}
	job := &cluster.Service{Service: swarm.Service{ID: "job", JobStatus: &swarm.JobStatus{}}}
	if got := Slots(state.Snapshot(), job)[0].Newest.ID; got != "1" {
		t.Errorf("the newest task is %s", got)
	}
}
