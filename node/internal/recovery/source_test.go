package recovery

import (
	"bytes"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/raftstore"
)

// newBackup writes a backup of the cluster of data.
func newBackup(t *testing.T, key backup.Secret) []byte {
	t.Helper()
	ca, err := identity.NewCA(identity.CAConfig{})
	must(t, err)
	export := &raftstore.Export{Index: 2, Term: 1, Snapshot: data(t, ca).State.Snapshot(),
		Members: []protocol.Member{{RaftID: 7, NodeID: "n1", Addr: "127.0.0.1:2377"}}}
	var b bytes.Buffer
	w, err := backup.NewWriter(&b, key, backup.Manifest{
		ClusterID: "c1", Taken: time.Now(), Index: 2, Term: 1, Objects: backup.Count(export.Snapshot),
	})
	must(t, err)
	must(t, export.Write(w.Put))
	return b.Bytes()
}

// Whichever byte of a backup is damaged, and wherever the backup is cut off, reading it fails.
func TestDamagedBackupIsRefused(t *testing.T) {
	key := backup.NewRecoveryKey()
	intact := newBackup(t, key)
	source, err := ReadBackup(bytes.NewReader(intact), key)
	must(t, err)
	if source.Salvaged.State.Snapshot().Len(cluster.KindConfig) != 1 {
		t.Fatal("the backup is incomplete")
	}
	step := 7
	if os.Getenv("MINISWARM_TEST_ALL") == "1" {
		step = 1
	}
	for i := 0; i < len(intact); i += step {
		damaged := bytes.Clone(intact)
		damaged[i] ^= 1 << (i % 8)
		if _, err := ReadBackup(bytes.NewReader(damaged), key); err == nil || !strings.Contains(err.Error(), "offset") {
			t.Fatalf("byte %d of %d changed: %v", i, len(intact), err)
		}
		if _, err := ReadBackup(bytes.NewReader(intact[:i]), key); err == nil || !strings.Contains(err.Error(), "offset") {
			t.Fatalf("cut off after %d of %d bytes: %v", i, len(intact), err)
		}
	}
}
