package dockercli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/docker/cli/cli/command"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/https/requestlog"
)

func TestDomainLogsFailWithoutANode(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, `{"Node":"vm2","Notice":"its requests are missing"} {"Node":"vm1","Status":200}`)
	}))
	defer server.Close()
	cl, err := client.NewClientWithOpts(client.WithHost("tcp://" + server.Listener.Addr().String()))
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	dc, err := command.NewDockerCli(command.WithCombinedStreams(&out))
	if err != nil {
		t.Fatal(err)
	}
	err = printDomainLogs(t.Context(), connectedCLI{dc, cl}, requestlog.Query{}, false)
	if err == nil || !strings.Contains(out.String(), "node vm2") || !strings.Contains(out.String(), " 200 ") {
		t.Errorf("%v after:\n%s", err, &out)
	}
}
