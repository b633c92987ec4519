package volumeplace_test

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

func TestAMoveIsAdvisedOnlyIfItHelps(t *testing.T) {
	hostDir := &mount.VolumeOptions{
		Labels:       map[string]string{cluster.LabelCreateFolder: "true"},
		DriverConfig: &mount.Driver{Options: map[string]string{"type": "none", "o": "bind", "device": "/srv"}},
	}
	for _, options := range []*mount.VolumeOptions{nil, hostDir} {
		s := &cluster.Service{}
		s.ID, s.Spec.Name, s.Spec.Mode.Replicated = "db", "db", &swarm.ReplicatedService{}
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
			Mounts: []mount.Mount{{Type: "volume", Source: "data", VolumeOptions: options}},
		}
		w := simulate.New(simulate.Options{})
		step := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			for range w.Until(w.Now().Add(time.Minute)) {
			}
		}
		expect := func(warnings []string, want string, moves bool) {
			t.Helper()
			got := strings.Join(warnings, "\n")
			if !strings.Contains(got, want) || strings.Contains(got, "volume move") != moves {
				t.Errorf("directory %t: got %q, want %q", options != nil, got, want)
			}
		}
		step(w.Join(make([]simulate.Machine, 2)...))
		step(w.Commit(cluster.CreateOf(s)))
		nodes, err := simulate.FindNodes(w.Frame(), "node1")
		step(err)
		n, drained := w.Snapshot().Node(nodes[0].ID), &swarm.NodeSpec{Availability: swarm.NodeAvailabilityDrain}
		expect(volumeplace.NodeWarnings(w.Snapshot(), n, drained), "is drained", true)
		expect(volumeplace.NodeWarnings(w.Snapshot(), n, nil), "waits for the data", true)
		w.Fail(nodes[0])
		step(nil)
		s = w.Snapshot().Service("db")
		expect(volumeplace.Warnings(w.Snapshot(), s, s), "start that machine, and the replica starts", false)
	}
}
