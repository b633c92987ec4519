package e2e

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// A node loses power between two layers of an image, and after a pull from which no container was created.
func TestImagesSurvivePowerCuts(t *testing.T) {
	needLab(t)
	t.Parallel()
	c := soleCluster(t, "pullcut", lab.Options{Nodes: 2, Cluster: true, DiskMiB: 1 << 10, EngineOnDisk: true})
	cutPower := func() {
		// Any program's sync commits the names of the new files, but not their contents.
		if _, err := c.Output(t.Context(), "vm2", "sh", "-c", `echo >"$0" && sync "$0"`,
			filepath.Join(c.Dir(), "vm2", "disk", "other")); err != nil {
			t.Fatal(err)
		}
		inject(t, c.Fail, "vm2")
	}

	t.Run("after a pull", func(t *testing.T) {
		c.typed(t, "node update --availability pause vm2")
		c.typed(t, "service create --name prime", c.prime+":1")
		c.typed(t, "node update --availability active vm2")
		c.typed(t, "node update --availability drain --dry-run vm1")
		cutPower()
		inject(t, c.Start, "vm2")
		c.waitReconnected(t, "vm2")
		c.typed(t, "service update --constraint-add node.hostname==vm2 prime")
	})

	t.Run("during a pull", func(t *testing.T) {
		info, err := c.engine("vm2").Info(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if info.Driver != "overlayfs" {
			t.Skip("only the containerd image store can remove a layer that belongs to no image")
		}
		dockerfile := writeFile(t, "Dockerfile", "FROM "+c.witness+":1\nCOPY Dockerfile /\n")
		if _, err := c.BuildImage(t.Context(), "vm1", filepath.Dir(dockerfile), "layers:1"); err != nil {
			t.Fatal(err)
		}
		registry, stalls := c.startStallingRegistry(t)
		c.typed(t, "service create --detach --name layers --constraint node.hostname==vm2", registry+"/layers:1")
		eventually(t, "the engine has recorded the first layer", stepTimeout, func() error {
			out, err := c.Output(t.Context(), "vm2", "ctr", "--address", info.Containerd.Address, "--namespace", "moby",
				"snapshots", "ls")
			if !strings.Contains(out, "extract-") || strings.Count(out, "\nsha256:") < 2 { // the other is prime's
				return errors.Join(err, errors.New(out))
			}
			return nil
		})
		cutPower()
		stalls.Store(false)
		inject(t, c.Start, "vm2")
		eventually(t, "the program is intact", stepTimeout, func() error {
			_, err := c.tryMiniswarm(t, "vm1", "service", "exec", "layers", "/witness", "say", "hello")
			return err
		})
	})
}

// startStallingRegistry passes the lab's registry on, except for small layers while stalls is set.
func (c *testCluster) startStallingRegistry(t *testing.T) (addr string, stalls *atomic.Bool) {
	const smallLayer = 400 // bytes; an image's configuration is larger
	stalls = new(atomic.Bool)
	stalls.Store(true)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.Registry()})
	proxy.ModifyResponse = func(resp *http.Response) error {
		isSmallLayer := strings.Contains(resp.Request.URL.Path, "/blobs/") && resp.ContentLength < smallLayer
		if isSmallLayer && stalls.Load() {
			<-t.Context().Done()
		}
		return nil
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(c.MachineAddr().String(), "0"))
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: proxy}}
	server.Start()
	t.Cleanup(server.Close)
	return listener.Addr().String(), stalls
}
