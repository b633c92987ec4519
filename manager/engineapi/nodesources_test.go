package engineapi

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

func TestNodeSourcesTellUnreachableNodesFromMissingPaths(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	unreachable := aNode("node2", "vm2")
	unreachable.Description = cluster.WithFeatureLevel(
		cluster.WithVolumes(unreachable.Description, []cluster.NodeVolume{{Name: "data"}}), cluster.CurrentFeatureLevel)
	w.control.put(t, aNode("node1", "vm1"), unreachable)
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, map[string]string{"/missing-paths": `["/a"]`, "/path-facts": `{}`}[r.URL.Path])
	}))
	t.Cleanup(agent.Close)
	w.control.agents = map[string]func() net.Conn{"node1": func() net.Conn {
		conn, _ := net.Dial("tcp", agent.Listener.Addr().String())
		return conn
	}}
	got := must[api.SourcesResponse](w, 200, "POST", api.BindSources.Path(), api.SourcesRequest{
		Paths: []string{"/a", "/b"}, Volumes: []string{"data", "other"}, Images: []string{"sha256:1"},
		Constraints: map[string][]string{"web": {"node.hostname==vm2"}},
	})
	nodes := make(map[string]api.NodeSources)
	for _, n := range got.Nodes {
		nodes[n.ID] = n
	}
	for _, want := range []api.NodeSources{
		{ID: "node1", Name: "vm1", Missing: []string{"/a"}},
		{ID: "node2", Name: "vm2", Services: []string{"web"}, Silent: true, Volumes: []string{"data"}},
	} {
		if !reflect.DeepEqual(nodes[want.ID], want) {
			t.Errorf("got %+v, want %+v", nodes[want.ID], want)
		}
	}
	if strings.Join(got.LostImages, "") != "sha256:1" {
		t.Errorf("the lost images are %v", got.LostImages)
	}
}
