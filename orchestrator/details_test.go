package orchestrator

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

// checkDetails checks that the stored details say what the sentences say. It notes in seen what it has met.
func checkDetails(t *testing.T, snap *cluster.Snapshot, seen map[string]bool) {
	t.Helper()
	for task := range snap.Tasks() {
		var stored, want cluster.Cause
		if task.Details != nil {
			stored = task.Details.Cause
		}
		if task.NodeID == "" || !unassigned(task) { // a global task's wait decides nothing
			want = statuscode.CauseOf(&cluster.Task{Task: task.Task})
		}
		if stored != want || !restarted(task) && task.Retry != isRetry(task) {
			t.Fatalf("task %+v has the cause %q, want %q; Retry is %t", task.Status, stored, want, task.Retry)
		}
		seen[string(stored)], seen["retry"] = true, seen["retry"] || task.Retry
	}
	for s := range snap.Services() {
		got, want := statuscode.UpdateOf(s), statuscode.UpdateIn(s.UpdateStatus)
		want.StartedAt = got.StartedAt
		if got != want {
			t.Fatalf("update %+v has the details %+v, want %+v", s.UpdateStatus, s.UpdateDetails, want)
		}
		if !got.StartedAt.IsZero() {
			seen[string(got.ErrorRate)], seen["rollback"] = true, seen["rollback"] || got.RolledBack
		}
	}
}

func TestScriptsStoreDetailsThatMatchTheirMessages(t *testing.T) {
	files, _ := filepath.Glob("testdata/*.txt")
	seen := map[string]bool{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		s := newSim(t)
		s.check = func() { checkDetails(t, s.state.Snapshot(), seen) }
		s.runScript(string(text))
	}
	for _, want := range []string{"evicted", "volume-lost", "volume-moving", "retry", "rollback", "unjudged"} {
		if !seen[want] {
			t.Errorf("no script has stored %q", want)
		}
	}
}
