package orchestrator

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// do carries out lines of a script, separated by semicolons.
func (s *sim) do(format string, args ...any) {
	s.t.Helper()
	for line := range strings.SplitSeq(fmt.Sprintf(format, args...), ";") {
		if _, err := s.command(strings.Fields(line)); err != nil {
			s.t.Fatal(err)
		}
	}
}

// runningByNode returns the number of running tasks on each node, the smallest first.
func (s *sim) runningByNode() (counts []int, sum int) {
	snap := s.state.Snapshot()
	for n := range snap.Nodes() {
		count := 0
		for t := range snap.TasksOfNode(n.ID) {
			if t.Running() {
				count++
			}
		}
		counts, sum = append(counts, count), sum+count
	}
	slices.Sort(counts)
	return counts, sum
}

// The cluster has one service, or services with one replica each. For both, the smallest number of moves is known.
func TestRebalanceMakesTheFewestMoves(t *testing.T) {
	for _, seed := range testseed.Range(t, 40) {
		s, r := newSim(t), rand.New(rand.NewPCG(seed, 1))
		total := 0
		for n := range 2 + r.IntN(5) {
			s.do("node add n%d", n)
			for range r.IntN(14 / (n + 1)) {
				if total++; seed%2 == 0 {
					s.do("service web order=start-first replicas=%d; run 1s", total)
				} else {
					s.do("service s%d order=start-first; run 1s", total)
				}
			}
		}
		counts, _ := s.runningByNode()
		fewest := 0
		for i, count := range counts {
			fewest += max(0, count-(total+i)/len(counts))
		}
		if moves := strings.Count(s.rebalance(), "->"); moves != fewest {
			t.Errorf("seed %d: %d moves for %v, want %d", seed, moves, counts, fewest)
		}
		s.check = func() {
			if _, running := s.runningByNode(); running < total {
				t.Fatalf("seed %d: only %d of %d replicas run", seed, running, total)
			}
		}
		s.run(time.Minute)
		if counts, _ = s.runningByNode(); counts[len(counts)-1]-counts[0] > 1 || s.rebalance() != "" {
			t.Errorf("seed %d: the cluster is not even: %v", seed, counts)
		}
	}
}

func TestAutoRebalancer(t *testing.T) {
	s := newSim(t)
	var auto AutoRebalancer
	expect := func(why string, minutes, want int) {
		t.Helper()
		got := 0
		for range minutes {
			for _, m := range auto.Due(s.state.Snapshot(), s.now) {
				s.commit(m.Change())
				got++
			}
			s.run(time.Minute)
		}
		if got != want {
			t.Errorf("%s: %d moves, want %d", why, got, want)
		}
	}
	s.do("node add n1; service web replicas=6; run 1s; node add n2")
	expect("it is off", 20, 0)
	c := *s.state.Snapshot().Cluster()
	c.Spec.Labels = map[string]string{cluster.LabelRebalance: "auto"}
	s.commit(cluster.UpdateOf(&c))
	expect("the quiet time has not passed", 4, 0)
	s.do("node add n3")
	expect("the quiet time has begun again", 5, 0)
	expect("the quiet time has passed", 1, 4)
	expect("the cluster is even", 20, 0)
	s.do("crash app:1; node add n4")
	expect("a move that failed is not repeated", 60, 1)
}

func TestLocalVolume(t *testing.T) {
	driver := func(name, fs string) *mount.VolumeOptions {
		return &mount.VolumeOptions{DriverConfig: &mount.Driver{Name: name, Options: map[string]string{"type": fs}}}
	}
	for m, want := range map[mount.Mount]bool{
		{Type: "volume", Source: "data"}:                                              true,
		{Type: "volume", Source: "data{{.Task.Slot}}"}:                                true,
		{Type: "volume", Source: "directory", VolumeOptions: driver("local", "none")}: true,
		{Type: "volume", Source: "nfs", VolumeOptions: driver("", "nfs")}:             false,
		{Type: "volume", Source: "plugin", VolumeOptions: driver("ebs", "")}:          false,
		{Type: "volume", Source: "{{.Task.ID}}"}:                                      false,
		{Type: "volume"}:                                                              false,
		{Type: "bind", Source: "/etc"}:                                                false,
	} {
		if got := localVolume(&swarm.ContainerSpec{Mounts: []mount.Mount{m}}) != ""; got != want {
			t.Errorf("%s %q binds a replica: %t", m.Type, m.Source, got)
		}
	}
}
