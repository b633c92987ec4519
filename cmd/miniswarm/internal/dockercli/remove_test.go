package dockercli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
)

// Another command removes the stack blog at the same time.
func TestARemovalListsOnlyItsOwnVolumes(t *testing.T) {
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	for _, line := range []string{"stack rm shop", "service rm shop_db", "service rm shop-i"} {
		var isRemoved atomic.Bool
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Api-Version", "1.51")
			var response any = []any{}
			switch path := strings.TrimPrefix(r.URL.Path, "/v1.51"); {
			case r.Method == http.MethodDelete:
				isRemoved.Store(true)
			case path == "/services":
				response = []swarm.Service{{ID: "shop-id"}}
			case path == api.Volumes.Path():
				var list volumelist.List
				for _, stack := range []string{"shop", "blog"} {
					named := volumelist.Entry{Name: stack + "_data", State: volumelist.Current, Node: "vm1"}
					if !isRemoved.Load() {
						named.Services = []volumelist.Service{{ID: stack + "-id", Name: stack + "_db"}}
					}
					anonymous := named
					anonymous.Name, anonymous.LeftBehind = stack+"_db.1_tmp", isRemoved.Load()
					list.Volumes = append(list.Volumes, named, anonymous)
				}
				response = list
			}
			_ = json.NewEncoder(w).Encode(response)
		}))
		out := (&oneService{t: t, host: "tcp://" + server.Listener.Addr().String()}).run(line)
		server.Close()
		if !strings.Contains(out, "shop_data") || !strings.Contains(out, "shop_db.1_tmp") || strings.Contains(out, "blog") {
			t.Errorf("%s prints:\n%s", line, out)
		}
	}
}
