package doctor

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFreeSpaceAdvice(t *testing.T) {
	dir := t.TempDir()
	if text := FreeSpaceAdvice(dir, ""); !strings.HasSuffix(text, "delete unneeded files, or enlarge the file system") {
		t.Error(text)
	}
	if text := FreeSpaceAdvice(dir, dir); !strings.Contains(text, "docker system prune") {
		t.Error(text)
	}
	if text := FreeSpaceAdvice(dir, "/proc"); strings.Contains(text, "docker") {
		t.Errorf("the engine's images are on another file system: %s", text)
	}
	former := filepath.Join(dir, "raft.former", "wal")
	if err := os.MkdirAll(former, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(former, "0.wal"), make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	want := "delete " + filepath.Dir(former) + " (1 MiB), the cluster's data from before the latest recovery"
	if text := FreeSpaceAdvice(dir, ""); !strings.Contains(text, want) {
		t.Error(text)
	}
}
