package dispatcher

import (
	"slices"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
)

func TestBindSourcesIncludeThoseOfARollback(t *testing.T) {
	inWorld(t, func(w *world) {
		s := &cluster.Service{}
		s.Spec.Labels, s.PreviousSpec = map[string]string{cluster.LabelStack: "s"}, &swarm.ServiceSpec{}
		s.PreviousSpec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
			Mounts: []mount.Mount{{Type: mount.TypeBind, Source: "/old"}},
		}
		w.commit(cluster.CreateOf(&cluster.Release{ID: "r1", Stack: "s", Number: 1}))
		if got := neededSources(w.d.cfg.Store.Snapshot(), s, bindsource.Needed); !slices.Equal(got, []string{"/old"}) {
			t.Errorf("got %v", got)
		}
	})
}

func TestBindSourcesOutlastARestart(t *testing.T) {
	inWorld(t, func(w *world) {
		n := &cluster.Node{}
		n.ID, n.Description = "restarted", bindsource.With(n.Description, "old")
		w.commit(cluster.CreateOf(n))
		s := &session{d: w.d, nodeID: n.ID}
		for sent, want := range map[string]string{"": "old", "new": "new"} {
			d := s.description(&protocol.Hello{Description: bindsource.With(n.Description, sent)})
			if got := bindsource.Of(*d); got != want {
				t.Errorf("a hello with %q stores %q, want %q", sent, got, want)
			}
		}
	})
}

func TestNodeIsToldOfExternalVolumesOnlyInReleasedStacks(t *testing.T) {
	inWorld(t, func(w *world) {
		w.commit(cluster.CreateOf(&cluster.Release{ID: "r1", Stack: "released", Number: 1}))
		volume := func(name string, o *mount.VolumeOptions) mount.Mount {
			return mount.Mount{Type: mount.TypeVolume, Source: name, VolumeOptions: o}
		}
		for stack, want := range map[string]string{"released": "nfs,db-2", "docker": ""} {
			s, n, task := &cluster.Service{}, &cluster.Node{}, &cluster.Task{}
			s.ID, s.Spec.Name, s.Spec.Labels, n.ID = stack, stack, map[string]string{cluster.LabelStack: stack}, stack+"-node"
			task.ID, task.ServiceID, task.NodeID, task.Slot = stack+"-task", s.ID, n.ID, 2
			task.DesiredState, task.Status.State = swarm.TaskStateRunning, swarm.TaskStateAssigned
			task.Spec.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{
				volume("nfs", &mount.VolumeOptions{NoCopy: true}), volume("db-{{.Task.Slot}}", &mount.VolumeOptions{}),
				volume("own", &mount.VolumeOptions{Labels: s.Spec.Labels}), volume("added", nil),
				volume("added-with-nocopy", &mount.VolumeOptions{NoCopy: true, DriverConfig: &mount.Driver{}}),
				volume("{{.Task.ID}}", &mount.VolumeOptions{}), volume("", &mount.VolumeOptions{}),
			}}
			s.Spec.TaskTemplate = task.Spec
			w.commit(cluster.CreateOf(n), cluster.CreateOf(s), cluster.CreateOf(task))
			msg := newSentAssignments().difference(w.d.cfg.Store.Snapshot(), n.ID, nil, nil)
			if got := msg.Tasks[0].Labels[cluster.LabelExternalVolumes]; got != want {
				t.Errorf("%s: the task requires %q, want %q", stack, got, want)
			}
			if want != "" && !slices.Equal(msg.ExternalVolumes, []string{"nfs"}) {
				t.Errorf("the node must report %v", msg.ExternalVolumes)
			}
		}
	})
}
