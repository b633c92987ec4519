package checkup

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/simulate"
)

func TestAdviceForAVolumeWhoseMachineJoinsAgain(t *testing.T) {
	for _, c := range []struct {
		name, hostname, addr string
		hasVolume, same      bool
	}{
		{"the same machine", "node1", "10.0.0.1", true, true},
		{"another address", "node1", "10.0.0.2", true, false},
		{"another name", "other", "10.0.0.1", true, false},
		{"an empty disk", "node1", "10.0.0.1", false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := simulate.New(simulate.Options{})
			step := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
				for range w.Until(w.Now().Add(time.Minute)) {
				}
			}
			expect := func(got, want string, has bool) {
				t.Helper()
				if strings.Contains(got, want) != has {
					t.Errorf("got %q; want %q in it: %t", got, want, has)
				}
			}
			edit := func(name string, change func(*cluster.Node)) *cluster.Node {
				nodes, err := simulate.FindNodes(w.Frame(), name)
				step(err)
				n := *w.Snapshot().Node(nodes[0].ID)
				change(&n)
				step(w.Commit(cluster.UpdateOf(&n)))
				return &n
			}
			replica := func() *cluster.Task { return volumeplace.Record(slices.Collect(w.Snapshot().TasksOfSlot("db", 1))) }
			s := &cluster.Service{}
			s.ID, s.Spec.Name, s.Spec.Mode.Replicated = "db", "db", &swarm.ReplicatedService{}
			s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: "volume", Source: "data"}}}
			step(w.Join(make([]simulate.Machine, 3)...))
			step(w.Commit(cluster.CreateOf(s)))
			old := edit("node1", func(n *cluster.Node) { n.Status.Addr = "10.0.0.1" })
			w.Fail(old)
			again := edit("node3", func(n *cluster.Node) {
				n.Description.Hostname, n.Status.Addr = c.hostname, c.addr
				if c.hasVolume {
					n.Description = cluster.WithVolumes(n.Description, []cluster.NodeVolume{{Name: "data", Size: 4096}})
				}
			})

			snap := w.Snapshot()
			list := volumelist.Of(snap, w.Now())
			nodes, volumes := fmt.Sprint(problems.Nodes(snap)), fmt.Sprint(Volumes(snap, list))
			for _, text := range []string{nodes, volumes, replica().Status.Err} {
				expect(text, "'miniswarm node rm --force "+old.ID+"' and then 'miniswarm service update --force db'", c.same)
				expect(text, "volume rm", false)
			}
			removal := strings.Join(volumeplace.NodeWarnings(snap, snap.Node(old.ID), nil), "\n")
			expect(removal, "joined again", c.same)
			expect(removal, "without the data", !c.hasVolume)
			expect(nodes, "without the data", !c.hasVolume)
			if !c.hasVolume {
				return
			}
			_, err := volumelist.Choose(snap, list, "data", volumelist.RemoveRequest{Nodes: []string{again.ID}})
			expect(fmt.Sprint(err), "may be all that is left", true)
			fresh := *s // as after 'stack rm' and a new deployment
			fresh.ID, fresh.Spec.Name = "db2", "db2"
			unused := cluster.NewState()
			for n := range snap.Nodes() {
				if n.ID == old.ID { // both have measured the same size
					n = new(*n)
					n.Description = cluster.WithVolumes(n.Description, []cluster.NodeVolume{{Name: "data", Size: 4096}})
				}
				unused.Restore(n)
			}
			undecided := strings.Join(volumeplace.Warnings(unused.Snapshot(), nil, &fresh), "\n")
			expect(undecided, "there is a volume data on ", true)
			expect(undecided, "on each of", c.hostname != "node1")
			expect(undecided, "volume rm", false)
			expect(undecided, "node rm --force "+old.ID, c.same)

			step(w.RemoveNodes(snap.Node(old.ID)))
			s = w.Snapshot().Service("db")
			forced := *s
			forced.Spec.TaskTemplate.ForceUpdate++
			forced.SpecVersion.Index++
			expect(strings.Join(volumeplace.Warnings(w.Snapshot(), s, &forced), "\n"), "no longer waits", true)
			step(w.Commit(cluster.UpdateOf(&forced)))
			if r := replica(); !r.Running() || r.NodeID != again.ID {
				t.Errorf("the replica is %s on %q, want it to run on %s", r.Status.State, r.NodeID, again.ID)
			}
		})
	}
}

func TestAnImageTitleIsNamedOnce(t *testing.T) {
	if got := someImages([]string{"b:1", "a:1", "b:1"}); got != "image a:1, b:1" {
		t.Errorf("got %q", got)
	}
}
