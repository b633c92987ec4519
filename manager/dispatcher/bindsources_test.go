package dispatcher

import (
	"slices"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/stacklabel"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
)

func TestBindSourcesIncludeThoseOfARollback(t *testing.T) {
	inWorld(t, func(w *world) {
		s := &cluster.Service{}
		s.Spec.Labels, s.PreviousSpec = map[string]string{stacklabel.Key: "s"}, &swarm.ServiceSpec{}
		s.PreviousSpec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
			Mounts: []mount.Mount{{Type: mount.TypeBind, Source: "/old"}},
		}
		w.commit(cluster.CreateOf(&cluster.Release{ID: "r1", Stack: "s", Number: 1}))
		if got := neededSources(w.d.cfg.Store.Snapshot(), s); !slices.Equal(got, []string{"/old"}) {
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
