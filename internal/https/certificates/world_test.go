package certificates

import (
	"context"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/service/contentversions"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// world is the state of a cluster with one node, and its clock.
type world struct {
	t *testing.T

	mu      sync.Mutex
	state   *cluster.State
	ahead   time.Duration
	leader  *Keeper
	secrets int
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, state: cluster.NewState()}
	c, n := &cluster.Cluster{}, &cluster.Node{}
	c.ID, n.ID, n.Description.Hostname, n.Status.Addr = "c", "n", "vm1", "127.0.0.1"
	w.commit(cluster.CreateOf(c), cluster.CreateOf(n))
	return w
}

func (w *world) Snapshot() *cluster.Snapshot {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.state.Snapshot()
}

func (w *world) Update(ctx context.Context, build func(*cluster.Snapshot) (*cluster.Txn, error)) (uint64, error) {
	for ctx.Err() == nil {
		txn, err := build(w.Snapshot())
		if err != nil || len(txn.Changes) == 0 {
			return 0, err
		}
		if ctx.Err() != nil {
			break
		}
		w.mu.Lock()
		events, err := w.state.Apply(txn, w.state.Index()+1)
		leader := w.leader
		w.mu.Unlock()
		if leader != nil {
			leader.Observe(events)
		}
		if !cluster.Retryable(err) {
			return 0, err
		}
	}
	return 0, ctx.Err()
}

func (w *world) now() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Now().Add(w.ahead)
}

func (w *world) advance(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ahead += d; w.leader != nil {
		w.leader.Wake()
	}
}

// commit changes objects that no leader writes.
func (w *world) commit(changes ...cluster.Change) {
	w.t.Helper()
	if _, err := w.Update(w.t.Context(), func(*cluster.Snapshot) (*cluster.Txn, error) {
		return &cluster.Txn{Time: w.now(), Changes: changes}, nil
	}); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) set(s *settings.Setting, value string) {
	c := *w.Snapshot().Cluster()
	labels := map[string]string{}
	maps.Copy(labels, c.Spec.Labels)
	if labels[s.Label], c.Spec.Labels = value, labels; value == "" {
		delete(labels, s.Label)
	}
	w.commit(cluster.UpdateOf(&c))
}

// deploy creates or replaces service shop of stack app.
func (w *world) deploy(domains, secrets string) *cluster.Service {
	svc := &cluster.Service{}
	svc.ID, svc.Spec.Name = "shop", "shop"
	svc.Spec.Labels = map[string]string{
		cluster.LabelDomain: domains, settings.DomainCertificate.Label: secrets, cluster.LabelStack: "app",
	}
	w.commit(cluster.RemoveOf(svc), cluster.CreateOf(svc))
	return svc
}

func (w *world) remove() { w.commit(cluster.RemoveOf(w.Snapshot().Service("shop"))) }

func (w *world) version(name, content string) contentversions.Version {
	w.secrets++
	v := contentversions.Version{Kind: cluster.KindSecret, ID: digest(w.secrets)}
	v.Spec.Name, v.Spec.Data = name, []byte(content)
	return v
}

func (w *world) secret(name, content string) {
	w.commit(contentversions.MakeCurrent(w.Snapshot(), w.version(name, content))...)
}

// settle stores what the planner finds, without a leader.
func (w *world) settle() {
	w.t.Helper()
	for range 20 {
		changes, err := plan(w.Snapshot(), secretCache{}, w.now(), wallclock.Steady(wallclock.TrustedAfter))
		if err != nil {
			w.t.Fatal(err)
		}
		if len(changes) == 0 {
			return
		}
		w.commit(changes...)
	}
	w.t.Fatal("the planner comes to no end")
}

func (w *world) shown(name string) api.Domain {
	for _, d := range List(w.Snapshot(), w.now()) {
		if d.Name == name {
			return d
		}
	}
	return api.Domain{}
}
