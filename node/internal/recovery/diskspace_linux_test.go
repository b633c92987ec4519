package recovery

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/testkit/need"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
)

func TestFullDiskIsReportedBeforeTheRecovery(t *testing.T) {
	need.Root(t, "mount")
	p := &Plan{salvaged: &raftstore.Salvaged{State: cluster.NewState()}}
	if text, err := (&Machine{StateDir: t.TempDir()}).spaceMissing(p); text != "" || err != nil {
		t.Fatalf("on a disk with enough space: %q, %v", text, err)
	}
	dir := t.TempDir()
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "size=16m", "tmpfs", dir).CombinedOutput(); err != nil {
		t.Fatalf("mount: %v: %s", err, out)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", "-l", dir).CombinedOutput(); err != nil {
			t.Errorf("umount: %v: %s", err, out)
		}
	})
	former := filepath.Join(dir, statedir.RaftDir+formerSuffix)
	must(t, os.Mkdir(former, 0o700))
	must(t, os.WriteFile(filepath.Join(former, "log"), []byte("former"), 0o600))
	text, err := (&Machine{StateDir: dir}).spaceMissing(p)
	must(t, err)
	if !strings.Contains(text, "the recovered cluster needs 124.1MiB in "+dir) || !strings.Contains(text, former) ||
		strings.Contains(text, "docker") {
		t.Errorf("on a full disk: %q", text)
	}
}
