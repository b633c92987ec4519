package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

const composeProgram = "/var/lib/miniswarm-compose/docker-compose"

// measureUnderCompose runs an application's files, good release and clients under Docker Compose on one host.
func measureUnderCompose(t *testing.T, name string, cells *stepCells) {
	c := ownCluster(t, "compose", lab.Options{Nodes: 1, DiskMiB: 16 << 10, EngineOnDisk: true})
	*cells = failedCells
	if measured := newLifecycleOn(t, c, name).releaseUnderCompose(t); !t.Failed() {
		*cells = measured
	}
}

// domainServices has the service behind each application's domain. Under Compose, it publishes its port instead.
var domainServices = map[string]struct {
	service string
	port    int
}{
	"chat":      {"web", 3000},
	"django":    {"web", 8000},
	"gitea":     {"server", 3000},
	"registry":  {"registry", 5000},
	"solr":      {"solr", 8983},
	"wordpress": {"wordpress", 80},
}

func (w *lifecycle) releaseUnderCompose(t *testing.T) stepCells {
	defer func() {
		if t.Failed() {
			t.Log(w.compose(t, "logs", "--tail", "30"))
		}
	}()
	restart := []string{"restart"}
	if site, ok := domainServices[w.name]; ok {
		w.access.domainPort = 8080
		w.change(t, edit{file: "compose.override.yml",
			new: fmt.Sprintf(`services: {%s: {ports: ["%d:%d"]}}`, site.service, w.access.domainPort, site.port)})
		restart = append(restart, site.service)
	}
	w.compose(t, "up", "--detach", "--build")
	w.startClient(t, true)
	defer w.records.stop()
	records := 4
	if w.app.replicated {
		records = 30 // peers have found each other by then, as they have before the release in TestLifecycle
	}
	eventually(t, "the client works", appLimit, w.records.works(records))
	w.records.take()

	visits := w.countVisits(t)
	before := w.compose(t, "ps", "--quiet")
	w.change(t, w.app.good)
	w.compose(t, "up", "--detach", "--build")
	if w.compose(t, "ps", "--quiet") == before { // Compose does not notice changes to mounted files
		w.compose(t, restart...)
	}
	t.Log(w.compose(t, "ps"))
	eventually(t, "the client works again", appLimit, w.records.works(10))
	failedVisits := visits()
	w.expectRecords(t)
	return stepCells{downtime: w.records.take().cell(), visitors: failedVisits}
}

func (w *lifecycle) compose(t *testing.T, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), appLimit)
	defer cancel()
	argv := []string{"env", "DOCKER_BUILDKIT=0", composeProgram, "--project-directory", w.dir}
	out, err := w.Output(ctx, "vm1", append(argv, args...)...)
	if err != nil {
		t.Fatalf("docker compose %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}
