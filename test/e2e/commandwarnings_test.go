package e2e

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// printed runs the miniswarm command on vm1, expects it to succeed, and returns its output and its warnings.
func (c *testCluster) printed(t *testing.T, args ...string) string {
	t.Helper()
	s := c.run(t.Context(), t, "vm1", nil, args...)
	if s.code != 0 {
		t.Fatalf("miniswarm %s: %+v", strings.Join(args, " "), s)
	}
	return s.out + s.err
}

// A registry that is down replaces no replica, and one that is slow still delivers its image.
func TestUnreliableRegistry(t *testing.T) {
	c := sharedCluster(t)
	l, err := net.Listen("tcp", net.JoinHostPort(c.MachineAddr().String(), "0"))
	if err != nil {
		t.Fatal(err)
	}
	var down, slow atomic.Bool
	behind := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: c.Registry()})
		if slow.Load() { // and the tag has new content
			r.Out.URL.Path = strings.Replace(r.Out.URL.Path, "/manifests/1", "/manifests/2", 1)
		}
	}}
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(
		func(w http.ResponseWriter, r *http.Request) {
			if down.Load() {
				http.Error(w, "down", http.StatusServiceUnavailable)
				return
			}
			if slow.Load() && strings.HasSuffix(r.URL.Path, "/manifests/1") {
				time.Sleep(3 * time.Second) // longer than a restart waits
			}
			behind.ServeHTTP(w, r)
		})}}
	server.Start()
	defer server.Close()
	image := l.Addr().String() + "/witness:1"

	file := writeFile(t, "compose.yml", "version: '3.8'\nservices: {web: {image: '"+image+"'}}\n")
	c.miniswarm(t, "vm1", "stack", "deploy", "-c", file, "unreliable")
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--no-resolve-image", "--name", "bare",
		"--constraint", "node.hostname==vm2", "-p", "8093:8000", image)
	before := c.waitRunning(t, "unreliable_web", 1)
	c.waitRunning(t, "bare", 1)
	spec := func() string {
		return c.miniswarm(t, "vm1", "service", "inspect", "--format",
			"{{.Spec.TaskTemplate.ContainerSpec.Image}} {{.Spec.TaskTemplate.Placement.Platforms}}", "unreliable_web")
	}
	pinned := spec()

	down.Store(true)
	expectParts(t, c.printed(t, "stack", "deploy", "--dry-run", "-c", file, "unreliable"), "would not change")
	expectParts(t, c.printed(t, "stack", "deploy", "-c", file, "unreliable"), "keeps the digest", "is unchanged")
	c.miniswarm(t, "vm1", "service", "update", "--detach", "--image", image, "unreliable_web")
	c.docker(t, "vm1", "service", "update", "--detach", "--image", image, "unreliable_web")
	c.docker(t, "vm1", "stack", "deploy", "-c", file, "unreliable")
	if now := spec(); now != pinned || !strings.Contains(now, "@sha256:") {
		t.Errorf("the image was %s and is %s", pinned, now)
	}
	expectSameContainers(t, before, c.waitRunning(t, "unreliable_web", 1))
	expectParts(t, c.printed(t, "service", "update", "--force", "bare"), "on vm2: a replica runs the node's copy")

	down.Store(false)
	slow.Store(true)
	c.miniswarm(t, "vm1", "service", "update", "--force", "bare")
	if a, err := ask(t.Context(), c.addr("vm2", 8093)); err != nil || a.Version != "2" {
		t.Errorf("after the update through a slow registry: %+v, %v", a, err)
	}
	c.miniswarm(t, "vm1", "stack", "rm", "unreliable")
}

// A command that has waited for a service says why clients still cannot reach it.
func TestConvergedButUnreachable(t *testing.T) {
	c := sharedCluster(t)
	c.miniswarm(t, "vm1", "service", "create", "--quiet", "--name", "holder", "--network", "host",
		"--constraint", "node.hostname==vm3", c.witness+":1", "hold", "0.0.0.0:2222")
	out := c.printed(t, "service", "create", "--name", "deaf", "-p", "2222:8099", c.witness+":1")
	expectParts(t, out, "service deaf on vm3: not reachable, because port ", "in use by witness",
		"not listening on port 8099/tcp yet")
}

func TestDeploymentNamesWrongListenAddresses(t *testing.T) {
	c := sharedCluster(t)
	deploy := func(backend string) string {
		file := writeFile(t, "compose.yml", fmt.Sprintf(`services:
  all: &base {image: "%s:1", command: "hold :81", ports: ["8081:81"], stop_grace_period: 1s}
  own: {<<: *base, hostname: self, command: "hold self:81", ports: ["8082:81"]}
  local: {<<: *base, command: "hold 127.0.0.1:83", ports: [], expose: [83]}
  backend:
    <<: *base
    command: hold %s:9000
    ports: []
    expose: [9000]
    deploy: {labels: {miniswarm.update.ready-timeout: 5s}}
`, c.witness, backend))
		return fmt.Sprintf("%+v", c.run(t.Context(), t, "vm1", nil, "stack", "deploy", "-c", file, "bound"))
	}
	out := deploy("0.0.0.0")
	expectParts(t, out, "from other services: it listens on port 83 only at 127.0.0.1")
	expectNone(t, out, "Warning: service bound_all", "Warning: service bound_own", "Warning: service bound_backend")
	expectParts(t, deploy("127.0.0.1"), "not ready after 5s: it listens on port 9000 only at 127.0.0.1")
	expectParts(t, deploy("127.0.0.1"), "miniswarm stack rollback bound")
}

// A job's name leads to its running task, and its files can be copied after its end although it had a secret.
func TestReachAJob(t *testing.T) {
	c := sharedCluster(t)
	c.miniswarm(t, "vm1", "secret", "create", "job-key", writeFile(t, "key", "hunter2"))
	create := []string{"service", "create", "--name", "nightly", "--schedule", "0 0 29 2 *", "--secret", "job-key"}
	s := c.run(t.Context(), t, "vm1", nil, append(create, c.witness+":wrong")...)
	if s.code != 1 || !strings.Contains(s.err, "neither in its registry nor on any node") {
		t.Errorf("a job with a wrong tag: %+v", s)
	}
	c.miniswarm(t, "vm1", append(create, c.witness+":1")...)
	expectParts(t, c.printed(t, "service", "update", "--force", "nightly"), "Started run 1 of nightly")
	eventually(t, "a command runs in the job", stepTimeout, func() error {
		_, err := c.tryMiniswarm(t, "vm1", "service", "exec", "nightly", "/witness", "say", "hello")
		return err
	})
	job := c.replicas(t, "nightly")[0]
	c.miniswarm(t, "vm1", "service", "cp", writeFile(t, "dump", "orders"), "nightly:/dump")

	c.docker(t, job.host, "stop", job.id) // the program exits with 0
	eventually(t, "the job is complete", stepTimeout, func() error {
		if out := c.miniswarm(t, "vm1", "service", "runs", "nightly"); !strings.Contains(out, "complete") {
			return fmt.Errorf("its runs:\n%s", out)
		}
		return nil
	})
	for path, want := range map[string]string{"/dump": "orders", "/run/secrets/job-key": ""} {
		copied := filepath.Join(t.TempDir(), "copy")
		c.miniswarm(t, "vm1", "service", "cp", job.task+":"+path, copied)
		if got, err := os.ReadFile(copied); err != nil || string(got) != want {
			t.Errorf("%s: %q, %v", path, got, err)
		}
	}
	c.miniswarm(t, "vm1", "service", "rm", "nightly")
	c.miniswarm(t, "vm1", "secret", "rm", "job-key")
}
