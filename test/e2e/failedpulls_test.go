package e2e

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
)

func TestReleaseOutlastsFailedPulls(t *testing.T) {
	c := ownCluster(t, "pulls", lab.Options{Nodes: 2})
	c.createCluster(t)

	// The registry has the test image under the names v1, v2 and so on. For vm2, it fails for 3 s to serve v2.
	l, err := net.Listen("tcp", net.JoinHostPort(c.MachineAddr().String(), "0"))
	if err != nil {
		t.Fatal(err)
	}
	behind := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: c.Registry()})
		r.Out.URL.Path = regexp.MustCompile(`^/v2/v\d/`).ReplaceAllString(r.In.URL.Path, "/v2/witness/")
	}}
	outageEnd := sync.OnceValue(func() <-chan struct{} {
		end := make(chan struct{})
		time.AfterFunc(3*time.Second, func() { close(end) })
		return end
	})
	vm2 := strings.TrimSuffix(c.addr("vm2", 0), "0")
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(
		func(w http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.RemoteAddr, vm2) && strings.HasPrefix(r.URL.Path, "/v2/v2/") {
				select {
				case <-outageEnd():
				default:
					http.Error(w, "down", http.StatusServiceUnavailable)
					return
				}
			}
			behind.ServeHTTP(w, r)
		})}}
	server.Start()
	defer server.Close()
	image := func(name string) string { return l.Addr().String() + "/" + name + ":1" }
	deploy := func(name string) {
		text := "services: {web: {image: '" + image(name) + "', ports: ['8080:8000'], deploy: {replicas: 2}}}"
		c.exits(t, 0, "stack deploy app -c "+writeFile(t, "compose.yml", text))
	}
	refuse := func(host string) {
		c.runScript(t, host, fmt.Sprintf("iptables -I OUTPUT -p tcp --dport %d -j REJECT --reject-with tcp-reset",
			l.Addr().(*net.TCPAddr).Port))
	}

	deploy("v1")
	deploy("v2")
	if out := c.exits(t, 0, "service ps --no-trunc app_web"); strings.Contains(out, "Rejected") {
		t.Error("a short outage has rejected a task")
	}

	const update = "service update app_web --no-resolve-image --image "
	unknown := image("v9") + "@sha256:" + strings.Repeat("0", 64)
	if out := c.exits(t, 1, update+unknown, "No such image"); strings.Contains(out, "on this node") {
		t.Error("a node is blamed for an image that does not exist")
	}

	refuse("vm2")
	deploy("v3")
	before := c.waitRunning(t, "app_web", 2)
	c.exits(t, 0, "service ps --no-trunc app_web", "pull failed on this node")

	refuse("vm1")
	c.exits(t, 1, update+image("v4"), "connection refused")
	expectSameContainers(t, before, c.replicas(t, "app_web"))
}
