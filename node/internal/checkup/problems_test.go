package checkup

import (
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

func TestProblems(t *testing.T) {
	job := &cluster.Service{}
	job.ID, job.Spec.Name, job.Spec.Mode.ReplicatedJob = "s1", "backup", &swarm.ReplicatedJob{}
	job.JobStatus, job.UpdateStatus = &swarm.JobStatus{}, &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
	changes := []cluster.Change{
		cluster.CreateOf(newNode("n1", "vm1", swarm.NodeRoleManager, swarm.NodeStateDown)),
		cluster.CreateOf(newNode("n2", "vm2", swarm.NodeRoleManager, swarm.NodeStateReady)),
		cluster.CreateOf(newNode("n3", "vm3", swarm.NodeRoleManager, swarm.NodeStateReady)),
		cluster.CreateOf(job),
	}
	want := []string{"node/n1", "quorum", "job/backup"}
	for i := range maxServices + 2 { // doctor lists fewer
		s := &cluster.Service{}
		s.ID = string(rune('a' + i))
		s.Spec.Name, s.Spec.Mode.Replicated = s.ID, &swarm.ReplicatedService{Replicas: new(uint64(1))}
		changes, want = append(changes, cluster.CreateOf(s)), append(want, "service/"+s.ID)
	}
	reports := map[string]problems.Report{"n2": {Findings: []problems.Finding{
		problems.Fail(checkManagers, "Start it.", "manager vm1 does not answer"),
		problems.Warn("disk", "Free space.", "little is free").About("full/var"),
		problems.Warn("kernel", "Tune it.", "not worth a message"),
		problems.Fail("clock", "Set it.", "wrong"),
	}}}
	snap := snapshot(t, now, changes...)
	found := slices.Concat(problems.Nodes(snap), Quorum(oneManagerSilent, snap), problems.Services(snap, now),
		[]problems.Finding{problems.Shortage(usage.Problem{Code: "peak"})})
	survey := Survey(snap, Problems(snap, oneManagerSilent, found, reports), []string{"quiet"}, reports)
	if hidden := len(found) - len(Shortened(found)); hidden != 2 {
		t.Errorf("doctor shows %d lines fewer", hidden)
	}
	var got []string
	for _, p := range survey.Problems {
		got = append(got, p.Key)
	}
	if want = append(want, "on/n2/full/var", "on/n2/clock"); !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
	for key, unknown := range map[string]bool{
		"on/n1/clock": true, "on/n2/clock": false, "on/n3/clock": true, "on/removed/clock": false, "node/n2": false,
		"load/peak": true, "quiet": true,
	} {
		if survey.Unknown(key) != unknown {
			t.Errorf("%s is unknown: %t", key, !unknown)
		}
	}
}
