package engineapi

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/eventstream"
)

func autoscaledSpec(image string) swarm.ServiceSpec {
	spec := serviceSpec("web")
	spec.Labels[cluster.LabelAutoscale], spec.TaskTemplate.ContainerSpec.Image = "min=2,max=8,cpu=1", image
	return spec
}

// The docker command reads all services of a stack first, and sends their versions much later.
func TestAnUpdateOutlastsAutoscalingButNoOtherChange(t *testing.T) {
	w := newWorld(t)
	w.control.put(t, aCluster()...)
	id := must[swarm.ServiceCreateResponse](w, http.StatusCreated, "POST", "/services/create", autoscaledSpec("app:1")).ID
	stored := func() *cluster.Service {
		snap, _, _ := w.control.Stale()
		return snap.Service(id)
	}
	autoscale := func(replicas int) {
		old := stored()
		_, err := w.control.Update(t.Context(), func(*cluster.Snapshot) (*cluster.Txn, error) {
			now := time.Now()
			return &cluster.Txn{Time: now, Changes: []cluster.Change{cluster.UpdateOf(old.Scaled(replicas, "load", now))}}, nil
		})
		m, _ := eventstream.MessageFor(&cluster.Event{Action: cluster.Update, Old: old, New: stored()}, time.Now())
		a := m.Actor.Attributes
		if err != nil || a["autoscale.reason"] != "load" || a["replicas.new"] != fmt.Sprint(replicas) {
			t.Fatalf("the event has %v (%v)", a, err)
		}
	}
	path := fmt.Sprintf("/services/%s/update?version=%d", id, stored().Version.Index)
	autoscale(4)
	autoscale(6)
	contains(t, w.do("GET", "/miniswarm/services/web/explain?summary=1", nil).body,
		"Autoscaling (min=2,max=8,cpu=1) holds at 6", "autoscaled from 2 to 4: load", "autoscaled from 4 to 6: load")
	contains(t, w.do("POST", path, autoscaledSpec("app:2")).body, "web has 6 replicas, not 1")
	if s := stored(); settings.Replicas(&s.Spec) != 6 || s.Spec.TaskTemplate.ContainerSpec.Image != "app:2" {
		t.Errorf("stored: %+v", s.Spec)
	}
	contains(t, w.do("POST", path, autoscaledSpec("app:3")).message(), "out of sequence")
	autoscale(7)
	contains(t, w.do("POST", path, autoscaledSpec("app:3")).message(), "out of sequence")
}

// sampledControl has a history while it leads.
type sampledControl struct{ *fakeControl }

func (c sampledControl) Usage(read func(*usage.History)) bool {
	self, _, _ := c.Leader()
	if self {
		read(usage.NewHistory(time.Now()))
	}
	return self
}

func TestStaleReadsOfLoadAndAutoscaling(t *testing.T) {
	w := newWorld(t)
	w.control.put(t, aCluster()...)
	w.local.set(w.local.info, sampledControl{w.control}, nil)
	must[swarm.ServiceCreateResponse](w, http.StatusCreated, "POST", "/services/create", autoscaledSpec("app:1"))
	const stats, explain = "/miniswarm/stats?stale=true", "/miniswarm/services/web/explain?summary=1&stale=true"
	contains(t, w.do("GET", stats, nil).body, `"Name":"web"`)
	contains(t, w.do("GET", explain, nil).body, "Load (unknown)")

	w.control.mu.Lock()
	w.control.self, w.control.leader = false, ""
	w.control.mu.Unlock()
	contains(t, w.do("GET", stats, nil).message(), "only available from the leader", "without --stale")
	contains(t, w.do("GET", explain, nil).body, "holds at 2: autoscaling decisions are only available")
}
