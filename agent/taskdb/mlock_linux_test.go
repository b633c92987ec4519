package taskdb

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func TestTheFileStaysInMemoryAsItGrows(t *testing.T) {
	if !mayLockMemory() {
		t.Skip("needs CAP_IPC_LOCK")
	}
	path := filepath.Join(t.TempDir(), "tasks.db")
	db, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var c Changes
	for i := range 1000 {
		c.Tasks = append(c.Tasks, task(fmt.Sprint(i), swarm.TaskStateRunning))
	}
	if err := db.Write(c); err != nil {
		t.Fatal(err)
	}
	smaps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	mapping := regexp.MustCompile(`(?ms)` + regexp.QuoteMeta(path) + `\nSize: +(\d+).*?^Locked: +(\d+)`)
	if m := mapping.FindStringSubmatch(string(smaps)); m == nil || m[1] != m[2] {
		t.Errorf("the file is not locked as a whole: %q", m)
	}
}
