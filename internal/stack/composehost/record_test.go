package composehost

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// engineWith returns an engine that has a container in this state, and no networks.
func engineWith(t *testing.T, running bool, policy string) engineclient.CopyEngine {
	mux := http.NewServeMux()
	mux.HandleFunc("/_ping", func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Api-Version", "1.41") })
	mux.HandleFunc("GET /{version}/networks", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "[]") })
	mux.HandleFunc("GET /{version}/containers/db/json", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"State": {"Running": %t}, "HostConfig": {"RestartPolicy": {"Name": %q}},
			"Config": {}, "NetworkSettings": {}}`, running, policy)
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	adapter, err := engineclient.Open("tcp://" + server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	return engineclient.CopyEngine{Adapter: adapter}
}

// A record of what 0.8 has left would restore the project without its networks and restart policies.
func TestAProjectThat08HasTakenOverGetsNoRecord(t *testing.T) {
	for _, c := range []struct {
		running bool
		policy  string
		records int
	}{{false, "no", 0}, {true, "no", 1}, {false, "unless-stopped", 1}} {
		h := Host{Engine: engineWith(t, c.running, c.policy), Records: &Records{Dir: t.TempDir()}}
		req := api.TakeOverRequest{Stack: "blog", Stop: [][]string{{"db"}}}
		err := h.record(t.Context(), api.ComposeProject{Name: "blog"}, req)
		if got := h.Records.of("blog"); err != nil || len(got) != c.records {
			t.Errorf("%+v: got the records %+v, %v", c, got, err)
		}
	}
}
