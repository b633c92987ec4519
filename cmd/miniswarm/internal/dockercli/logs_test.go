package dockercli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/command/service"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/stdcopy"
)

func TestLogsTakeTheNameThatALineShows(t *testing.T) {
	// The only line of each log says what was asked for.
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch p := r.URL.Path; {
		case path.Base(p) == "logs":
			fmt.Fprintf(stdcopy.NewStdWriter(w, stdcopy.Stdout), " %s, retained: %t",
				path.Dir(p), r.URL.Query().Has("since"))
		case strings.HasSuffix(p, "/tasks/running00000"):
			fmt.Fprint(w, "{}")
		default:
			http.Error(w, "not found", http.StatusNotFound)
		}
	}))
	defer server.Close()
	cl, err := client.NewClientWithOpts(client.WithHost("tcp://" + server.Listener.Addr().String()))
	if err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		"shop_web.1.removed00000@vm3":          "/tasks/removed00000, retained: true",
		"shop_web.run.removed00000@rack.7":     "/tasks/removed00000, retained: true",
		"shop_web.1.removed000000000000000000": "/tasks/removed000000000000000000, retained: true",
		"--since 1w shop_web.1.removed00000":   "/tasks/removed00000, retained: true",
		"--since 1w removed00000":              "/tasks/removed00000, retained: true",
		"shop_web.1.running00000@vm3":          "/tasks/running00000, retained: false",
		"shopfrontend":                         "no such task or service: shopfrontend",
	} {
		var out strings.Builder
		dc, err := command.NewDockerCli(command.WithCombinedStreams(&out))
		if err != nil {
			t.Fatal(err)
		}
		//lint:ignore SA1019 the product uses the same command
		root := service.NewServiceCommand(connectedCLI{dc, cl})
		logs, _, err := root.Find([]string{"logs"})
		if err != nil {
			t.Fatal(err)
		}
		adaptLogs(connectedCLI{dc, cl}, logs)
		root.SetArgs(strings.Fields("logs --raw " + args))
		root.SetOut(io.Discard)
		root.SetErr(&out)
		if err := root.ExecuteContext(t.Context()); !strings.Contains(out.String(), want) {
			t.Errorf("%s: %q, %v; want %q", args, &out, err, want)
		}
	}
}
