package manager

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/manager/identity"
)

func TestJoinAfterTheNodeOfAFailedJoinWasRemoved(t *testing.T) {
	s, dir := newSolo(t), filepath.Join(t.TempDir(), "state")
	if err := os.WriteFile(dir, nil, 0o600); err != nil { // the certificate cannot be saved
		t.Fatal(err)
	}
	store, err := identity.NewStore(identity.StoreConfig{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	cfg := identity.JoinConfig{Addrs: []string{s.addr}, Store: store}
	cfg.Token = s.store.Snapshot().Cluster().JoinTokens.Worker
	_, joinErr := identity.Join(t.Context(), cfg)
	var leftover *cluster.Node
	for n := range s.store.Snapshot().Nodes() {
		if n.Role == identity.Worker {
			leftover = n
		}
	}
	if joinErr == nil || leftover == nil {
		t.Fatalf("the first join: error %v and node %v, want both", joinErr, leftover)
	}
	_, err = s.store.Update(t.Context(), func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		c := *snap.Cluster()
		c.Removed = map[string]time.Time{leftover.ID: time.Now().Add(time.Hour)}
		changes := []cluster.Change{cluster.UpdateOf(&c), cluster.RemoveOf(snap.Node(leftover.ID))}
		return &cluster.Txn{Time: time.Now(), Changes: changes}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	if id, err := identity.Join(t.Context(), cfg); err != nil || id.NodeID == leftover.ID {
		t.Errorf("the second join got the id %s (%v), want another one than %s", id.NodeID, err, leftover.ID)
	}
}
