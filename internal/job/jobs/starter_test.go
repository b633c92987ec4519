package jobs

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/testkit/clockstep"
)

// A job is due every ten minutes. All times are in minutes.
func TestJobStarter(t *testing.T) {
	for _, c := range []struct {
		name, overlap string
		takes         int
		noLeader      [2]int
		want          []int
	}{
		{"short runs", "", 1, [2]int{}, []int{10, 20, 30, 40}},
		{"skip", "skip", 13, [2]int{}, []int{10, 30}},
		{"queue", "queue", 13, [2]int{}, []int{10, 23, 36}},
		{"replace", "replace", 13, [2]int{}, []int{10, 20, 30, 40}},
		{"missed runs are made up for once", "", 1, [2]int{15, 35}, []int{10, 35, 40}},
		{"a skipped run is not", "skip", 13, [2]int{24, 25}, []int{10, 30}},
		{"a new leader knows the queued run", "queue", 13, [2]int{21, 22}, []int{10, 23, 36}},
	} {
		state, now := cluster.NewState(), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
		commit := func(changes ...cluster.Change) {
			if _, err := state.Apply(&cluster.Txn{Time: now, Changes: changes}, state.Index()+1); err != nil {
				t.Fatal(err)
			}
		}
		job := &cluster.Service{}
		job.ID, job.Spec.Name, job.JobStatus = "job", "job", &swarm.JobStatus{}
		job.Spec.Mode.ReplicatedJob = &swarm.ReplicatedJob{}
		job.Spec.Labels = map[string]string{cluster.LabelSchedule: "*/10 * * * *", cluster.LabelScheduleOverlap: c.overlap}
		commit(cluster.CreateOf(job))
		starter := Starter{}
		var got []int
		for minute := 1; minute < 45; minute++ {
			now = now.Add(time.Minute)
			if slices.Contains(got, minute-c.takes) {
				done := cluster.TaskPatch{Status: &swarm.TaskStatus{State: swarm.TaskStateComplete}, AppliedAt: now}
				commit(cluster.PatchTask(strconv.Itoa(minute-c.takes), done))
			}
			if minute >= c.noLeader[0] && minute < c.noLeader[1] {
				starter = Starter{}
				continue
			}
			for _, run := range started(&starter, state.Snapshot(), now) {
				task := &cluster.Task{}
				task.ID, task.ServiceID, task.JobIteration = strconv.Itoa(minute), run.ID, &run.JobStatus.JobIteration
				task.DesiredState, task.Status.State = swarm.TaskStateComplete, swarm.TaskStateRunning
				commit(cluster.UpdateOf(run), cluster.CreateOf(task))
				got = append(got, minute)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: runs at %v, want %v", c.name, got, c.want)
		}
	}
}

func TestNoJobStartsWhileAllNodesAreDrained(t *testing.T) {
	for availability, want := range map[swarm.NodeAvailability]int{
		swarm.NodeAvailabilityDrain: 0, swarm.NodeAvailabilityActive: 1,
	} {
		job, node := &cluster.Service{}, &cluster.Node{}
		job.ID, job.Spec.Name, job.JobStatus = "job", "job", &swarm.JobStatus{}
		job.Spec.Mode.ReplicatedJob = &swarm.ReplicatedJob{}
		job.Spec.Labels = map[string]string{cluster.LabelSchedule: "* * * * *"}
		node.ID, node.Spec.Availability = "n1", availability
		state, now := cluster.NewState(), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
		txn := &cluster.Txn{Time: now, Changes: []cluster.Change{cluster.CreateOf(job), cluster.CreateOf(node)}}
		if _, err := state.Apply(txn, 1); err != nil {
			t.Fatal(err)
		}
		starter := Starter{}
		if got := len(started(&starter, state.Snapshot(), now.Add(time.Hour))); got != want {
			t.Errorf("%s: %d runs start, want %d", availability, got, want)
		}
	}
}

func started(s *Starter, snap *cluster.Snapshot, now time.Time) []*cluster.Service {
	jobs, _ := s.Due(snap, now)
	return jobs
}

func TestScheduleGoesOnAfterTheClockIsCorrected(t *testing.T) {
	state, start := cluster.NewState(), time.Now()
	start = start.Add(start.Truncate(time.Hour).Sub(start)) // keeps the monotonic reading
	commit := func(now time.Time, c cluster.Change) {
		if _, err := state.Apply(&cluster.Txn{Time: now, Changes: []cluster.Change{c}}, state.Index()+1); err != nil {
			t.Fatal(err)
		}
	}
	job := &cluster.Service{}
	job.ID, job.Spec.Name, job.JobStatus = "job", "job", &swarm.JobStatus{}
	job.Spec.Mode.GlobalJob = &swarm.GlobalJob{}
	job.Spec.Labels = map[string]string{cluster.LabelSchedule: "*/10 * * * *"}
	commit(start, cluster.CreateOf(job))
	var starter Starter
	var got []int
	for minute := range 25 {
		now := start.Add(time.Duration(minute) * time.Minute)
		if minute == 3 || minute == 4 {
			now = clockstep.By(t, now, 2400*time.Hour)
		}
		for _, run := range started(&starter, state.Snapshot(), now) {
			commit(now, cluster.UpdateOf(run))
			got = append(got, minute)
		}
	}
	if want := []int{3, 10, 20}; !slices.Equal(got, want) {
		t.Errorf("runs at %v, want %v", got, want)
	}
}
