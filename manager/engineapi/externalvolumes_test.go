package engineapi

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

func TestCheckOfExternalVolumes(t *testing.T) {
	t.Parallel()
	external := func(name, source, host string, replicas uint64) swarm.ServiceSpec {
		spec := serviceSpec(name)
		spec.Mode = swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &replicas}}
		if name == "global" {
			spec.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}}
		}
		spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{
			{Type: mount.TypeVolume, Source: source, Target: "/data", VolumeOptions: &mount.VolumeOptions{}},
		}
		spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname" + host}}
		return spec
	}
	w, silent, deployed := newWorld(t), aNode("node3", "silent"), aService("svc1", "deployed", 1)
	silent.Description = cluster.WithVolumes(silent.Description, []cluster.NodeVolume{{Name: "reported"}})
	deployed.Spec = external("deployed", "unknown", "!=other", 1)
	w.control.put(t, aNode("node1", "vm1"), aNode("node2", "vm2"), silent, deployed)
	w.control.agents = make(map[string]func() net.Conn)
	for id, has := range map[string][]string{"node1": {"all", "one", "db-1", "of-vm1"}, "node2": {"all", "db-2"}} {
		agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var volumes map[string]bool
			_ = json.NewDecoder(r.Body).Decode(&volumes)
			for name := range volumes {
				volumes[name] = slices.Contains(has, name)
			}
			_ = json.NewEncoder(w).Encode(volumes)
		}))
		t.Cleanup(agent.Close)
		w.control.agents[id] = func() net.Conn {
			conn, _ := net.Dial("tcp", agent.Listener.Addr().String())
			return conn
		}
	}
	for _, c := range []struct {
		service, source, host string
		replicas              uint64
		says                  string
	}{
		{"new", "none", "!=silent", 1, "none exists on no node"},
		{"new", "none", "!=silent", 0, ""},
		{"new", "none", "!=other", 1, "none was not found (silent could not be checked)"},
		{"new", "one", "!=other", 3, ""},
		{"new", "one", "==vm2", 1, "one exists on no node"},
		{"new", "reported", "!=other", 1, ""},
		{"new", "db-{{.Task.Slot}}", "!=silent", 2, ""},
		{"new", "db-{{.Task.Slot}}", "!=silent", 3, "db-3 exists on no node"},
		{"deployed", "unknown", "!=other", 1, ""},
		{"deployed", "unknown", "!=silent", 1, "unknown exists on no node"},
		{"deployed", "misspelt", "!=other", 1, "misspelt was not found"},
		{"global", "all", "!=other", 1, ""},
		{"global", "one", "!=other", 1, "one does not exist on vm2;"},
		{"global", "of-{{.Node.Hostname}}", "!=other", 1, "of-vm2 does not exist on vm2;"},
	} {
		req := api.CheckRequest{Services: []swarm.ServiceSpec{external(c.service, c.source, c.host, c.replicas)}}
		got := must[api.CheckResponse](w, 200, "POST", "/miniswarm/check", req).Problems
		if len(got) != min(len(c.says), 1) || len(got) > 0 && (!strings.Contains(got[0].Message, c.says) || got[0].Warning) {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
