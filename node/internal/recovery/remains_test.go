package recovery

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
)

// A recovery is planned while the node runs. A renewal that lost one of its new files then would leave a key and a
// certificate that do not match.
func TestPlanningLeavesARenewalAlone(t *testing.T) {
	ca, err := identity.NewCA(identity.CAConfig{})
	must(t, err)
	m := newMachine(t, t.TempDir())
	id := identity.Identity{NodeID: "n1", ClusterID: "c1", Role: identity.Manager}
	inUse, err := identity.Bootstrap(ca, m.Credentials, id, 0)
	must(t, err)
	staged := filepath.Join(m.StateDir, "certificates", "swarm-node.crt.next")
	must(t, os.WriteFile(staged, []byte("being written"), 0o600))

	own, err := m.readLocalState(backup.RecoverRequest{DryRun: true}, false)
	must(t, err)
	if own.credentials == nil || own.credentials.Identity != id {
		t.Errorf("the credentials on disk are %+v, want those of %+v", own.credentials, id)
	}
	if !statedir.Exists(staged) {
		t.Error("the renewal's new certificate was removed")
	}
	if m.Credentials.Current() != inUse {
		t.Error("the credentials in use were replaced")
	}
}

// A backup brings its own root CA, so the dates of the one on disk do not matter then.
func TestAClockThatIsBehindStopsOnlyARecoveryFromDisk(t *testing.T) {
	ca, err := identity.NewCA(identity.CAConfig{})
	must(t, err)
	m := newMachine(t, t.TempDir())
	id := identity.Identity{NodeID: "n1", ClusterID: "c1", Role: identity.Manager}
	_, err = identity.Bootstrap(ca, m.Credentials, id, 0)
	must(t, err)
	m.Credentials, err = identity.NewStore(identity.StoreConfig{
		Dir: m.StateDir, Sealer: m.Keys, AllowExpired: true, Now: func() time.Time { return time.Unix(0, 0) },
	})
	must(t, err)
	for fromBackup, want := range map[bool]error{false: identity.ErrClockBehind, true: nil} {
		if _, err := m.readLocalState(backup.RecoverRequest{}, fromBackup); !errors.Is(err, want) {
			t.Errorf("from a backup (%t): %v, want %v", fromBackup, err, want)
		}
	}
}
