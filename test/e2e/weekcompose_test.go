package e2e

import (
	"context"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/lab"
)

// The files, the good release and the client of TestWeek run under Docker Compose on one host. The test prints the
// downtimes that docs/applications.md compares with. It leaves out applications behind a domain, which Compose lacks.
func TestReleaseUnderCompose(t *testing.T) {
	var names []string
	for _, name := range chosenApplications(t) {
		if !strings.Contains(readFile(t, "../../examples/apps/"+name+"/compose.yml"), "miniswarm.domain") {
			names = append(names, name)
		}
	}
	rows := make([][]string, len(names))
	t.Cleanup(func() { printDowntimes([]string{"release under Compose"}, names, rows) })
	for i, name := range names {
		t.Run(name, func(t *testing.T) {
			c := ownCluster(t, "compose", lab.Options{Nodes: 1, DiskMiB: 16 << 10, EngineOnDisk: true})
			c.managers = []string{"vm1"}
			rows[i] = []string{"FAILED"}
			seen := newWeekOn(t, c, name).releaseUnderCompose(t)
			if !t.Failed() {
				rows[i] = []string{seen.cell()}
			}
		})
	}
}

func (w *week) releaseUnderCompose(t *testing.T) clientView {
	defer func() {
		if t.Failed() {
			t.Log(w.compose(t, "logs", "--tail", "30"))
		}
	}()
	w.compose(t, "up", "--detach", "--build")
	w.startClient(t, true)
	defer w.records.stop()
	// Peers have found each other by then, as they have before the release in TestWeek.
	eventually(t, "the client works", appLimit, w.records.works(30))
	w.records.take()

	before := w.compose(t, "ps", "--quiet")
	w.change(t, w.app.good)
	w.compose(t, "up", "--detach", "--build")
	if w.compose(t, "ps", "--quiet") == before { // Compose does not notice changes to mounted files
		w.compose(t, "restart")
	}
	t.Log(w.compose(t, "ps"))
	eventually(t, "the client works again", appLimit, w.records.works(10))
	w.expectRecords(t)
	return w.records.take()
}

func (w *week) compose(t *testing.T, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), appLimit)
	defer cancel()
	argv := []string{"env", "DOCKER_BUILDKIT=0", "/var/lib/miniswarm-compose/docker-compose", "--project-directory", w.dir}
	out, err := w.Output(ctx, "vm1", append(argv, args...)...)
	if err != nil {
		t.Fatalf("docker compose %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}
