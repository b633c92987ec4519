package ui

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/docker/docker/pkg/stdcopy"
)

func TestOnlyASearchReadsTheLogsOfRemovedTasks(t *testing.T) {
	snap := newFakeManager(t).cluster.latest()
	live := &Live{Open: func(_ context.Context, path string, _ http.Header) (io.ReadCloser, error) {
		var body bytes.Buffer
		if !strings.Contains(path, "since=0") {
			for _, slot := range []string{"2", "run"} {
				fmt.Fprintf(stdcopy.NewStdWriter(&body, stdcopy.Stderr), "com.docker.swarm.task.id=abcdefghijklmnop,"+
					"miniswarm.node.name=vm1,miniswarm.service.name=db,miniswarm.task.slot=%s Panic\n", slot)
			}
			fmt.Fprint(stdcopy.NewStdWriter(&body, stdcopy.Systemerr), "node vm2 is down")
		}
		return io.NopCloser(&body), nil
	}}
	for search, want := range map[string]logs{
		"": {Lines: []string{}},
		"panic": {
			Lines: []string{"db.2.abcdefghijkl | Panic", "db.run.abcdefghijkl | Panic"}, Read: 2, Found: 2,
			Problem: "Some lines are missing: node vm2 is down",
		},
	} {
		got, err := live.logs(t.Context(), snap, selection{Kind: "service", ID: snap.ServiceNamed("db").ID}, search)
		if err != nil {
			t.Fatal(err)
		}
		expectEqual(t, "searching for "+search, got, want)
	}
}
