package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/crypto/bcrypt"
)

// All nodes get images from registries that require a login. One registry (Debian's) wants the password with every
// request. The other wants a token, which it issues for the password.
func TestPrivateRegistries(t *testing.T) {
	c := sharedCluster(t)
	for name, start := range map[string]func(*testing.T, *testCluster) *privateRegistry{
		"password": startPasswordRegistry,
		"token":    startTokenRegistry,
	} {
		t.Run(name, func(t *testing.T) {
			p := start(t, c)
			c := c.withEnv("DOCKER_CONFIG=" + t.TempDir())
			service := "private-" + name
			p.login(t, c, "first")
			for _, tag := range []string{"1", "2"} {
				c.docker(t, "vm1", "tag", c.witness+":"+tag, p.image(tag))
				c.docker(t, "vm1", "push", "--quiet", p.image(tag))
				c.docker(t, "vm1", "rmi", p.image(tag)) // vm1 must pull the image too
			}

			out := c.docker(t, "vm1", "service", "create", "--quiet", "--with-registry-auth", "--name", service,
				"--mode", "global", "--restart-delay", "100ms", p.image("1"))
			if !regexp.MustCompile(`^\w{25}\n$`).MatchString(out) {
				t.Errorf("service create printed:\n%s", out)
			}
			digest := p.expectPinned(t, c, service, "1")

			// The password changes. The old one no longer works, and an update passes the new one to the nodes.
			p.password.Store("second")
			p.changed(t)
			// A node that has the image restarts a task although the service's credentials have expired.
			gone := c.waitRunning(t, service, 3)[0]
			c.docker(t, gone.host, "rm", "--force", gone.id)
			eventually(t, "the removed container is replaced without a new password", stepTimeout, func() error {
				all, err := c.checkConverged(t.Context(), service, 3)
				if err == nil && slices.ContainsFunc(all, func(r replica) bool { return r.id == gone.id }) {
					err = fmt.Errorf("%s is still there", gone.name)
				}
				return err
			})
			out, err := c.tryDocker(t, "vm1", "service", "update", "--quiet", "--detach", "--image", p.image("2"), service)
			if err == nil || !strings.Contains(err.Error(), "does not exist or needs a login") {
				t.Errorf("service update with the old password: %v\n%s", err, out)
			}
			p.login(t, c, "second")
			out = c.docker(t, "vm1", "service", "update", "--quiet", "--with-registry-auth", "--force",
				"--image", p.image("2"), service)
			if p.expectPinned(t, c, service, "2") == digest {
				t.Errorf("both tags have the digest %s; service update printed %s", digest, out)
			}

			// The previous version has the old password, and no node has its image any more.
			for _, host := range []string{"vm1", "vm2", "vm3"} {
				c.docker(t, host, "container", "prune", "--force")
				c.docker(t, host, "rmi", p.addr+"/private@"+digest)
			}
			c.docker(t, "vm1", "service", "rollback", "--detach", service)
			p.expectPinned(t, c, service, "1")

			// Without credentials the command warns, and the tasks report why they cannot run.
			none := p.image("none")
			create := "docker -H unix:///run/miniswarm.sock service create --detach --name other " + none + " 2>&1"
			out, err = c.Output(t.Context(), "vm1", "sh", "-c", create)
			warning := "image " + none + " could not be accessed on a registry to record\n" +
				"its digest. Each node will access " + none + " independently,\n" +
				"possibly leading to different nodes running different\nversions of the image.\n"
			if err != nil || !strings.Contains(out, warning) {
				t.Errorf("service create without credentials: %v\n%s", err, out)
			}
			eventually(t, "a task without credentials is rejected", stepTimeout, func() error {
				return p.checkRejected(t, c, "other", "none")
			})
			c.docker(t, "vm1", "service", "rm", service, "other")
		})
	}
}

// A registry accepts connections but does not respond. The service is created all the same, and runs on nodes that have
// the image. TestPullRules of the agent shows how long their pulls wait; here the registry ends them.
func TestSilentRegistry(t *testing.T) {
	c := sharedCluster(t)
	silent, err := net.Listen("tcp", net.JoinHostPort(c.MachineAddr().String(), "0"))
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	image := silent.Addr().String() + "/witness:1"
	for _, host := range []string{"vm1", "vm2", "vm3"} {
		c.docker(t, host, "tag", c.witness+":1", image)
	}
	took := eventually(t, "a service with an image of the silent registry is created", stepTimeout, func() error {
		create := "docker -H unix:///run/miniswarm.sock service create --detach --name silent --replicas 3 " + image
		out, err := c.Output(t.Context(), "vm1", "sh", "-c", create+" 2>&1")
		if err == nil && !strings.Contains(out, "could not be accessed on a registry to record") {
			err = fmt.Errorf("service create printed:\n%s", out)
		}
		return err
	})
	t.Logf("created after %s", took)
	if err := silent.Close(); err != nil {
		t.Fatal(err)
	}
	c.waitRunning(t, "silent", 3)
}

// privateRegistry is a registry that only one user may use.
type privateRegistry struct {
	addr     string
	password atomic.Value       // string
	changed  func(t *testing.T) // tells the registry of a new password
}

const registryUser = "user"

func (p *privateRegistry) image(tag string) string { return p.addr + "/private:" + tag }

func (p *privateRegistry) login(t *testing.T, c *testCluster, password string) {
	t.Helper()
	out := c.docker(t, "vm1", "login", "--username", registryUser, "--password", password, p.addr)
	if !strings.Contains(out, "Login Succeeded") {
		t.Errorf("docker login printed:\n%s", out)
	}
}

// expectPinned waits until every node runs the image, and returns the digest to which the service's image was resolved.
func (p *privateRegistry) expectPinned(t *testing.T, c *testCluster, service, tag string) string {
	t.Helper()
	eventually(t, "all nodes run "+p.image(tag), stepTimeout, func() error {
		all, err := c.checkConverged(t.Context(), service, 3)
		for _, r := range all {
			if !strings.HasPrefix(r.image, p.image(tag)+"@sha256:") {
				return fmt.Errorf("%s on %s runs %s", r.name, r.host, r.image)
			}
		}
		return err
	})
	svc, raw, err := c.swarm("vm1").ServiceInspectWithRaw(t.Context(), service, swarm.ServiceInspectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	spec := svc.Spec.TaskTemplate
	_, digest, _ := strings.Cut(spec.ContainerSpec.Image, "@")
	// An engine tells the platform of Docker's kind of manifest, but not of OCI's, which the containerd store writes.
	told, err := c.engine("vm1").DistributionInspect(t.Context(), c.witness+":"+tag, "")
	if err != nil {
		t.Fatal(err)
	}
	if digest != told.Descriptor.Digest.String() || spec.Placement == nil ||
		!slices.EqualFunc(spec.Placement.Platforms, told.Platforms, func(a swarm.Platform, b oci.Platform) bool {
			return a.OS == b.OS
		}) {
		t.Errorf("the image is %s, its platforms %+v", spec.ContainerSpec.Image, spec.Placement)
	}
	if strings.Contains(strings.ToLower(string(raw)), "auth") {
		t.Errorf("service inspect shows credentials: %s", raw)
	}
	return digest
}

// checkRejected returns an error unless a task with the image was rejected with Docker's message.
func (p *privateRegistry) checkRejected(t *testing.T, c *testCluster, service, tag string) error {
	out := c.docker(t, "vm1", "service", "ps", "--no-trunc", "--format", "{{.Image}} {{.CurrentState}} {{.Error}}",
		service)
	image := regexp.QuoteMeta(p.image(tag))
	if !regexp.MustCompile(`(?m)^` + image + `\S* Rejected .*No such image: ` + image).MatchString(out) {
		return fmt.Errorf("no task was rejected:\n%s", out)
	}
	return nil
}

// startPasswordRegistry starts Debian's docker-registry with a password file, as a process of the test.
func startPasswordRegistry(t *testing.T, c *testCluster) *privateRegistry {
	t.Helper()
	free, err := net.Listen("tcp", net.JoinHostPort(c.MachineAddr().String(), "0"))
	if err != nil {
		t.Fatal(err)
	}
	p := &privateRegistry{addr: free.Addr().String()}
	p.password.Store("first")
	dir := t.TempDir()
	passwords := filepath.Join(dir, "htpasswd")
	p.changed = func(t *testing.T) {
		t.Helper()
		hash, err := bcrypt.GenerateFromPassword([]byte(p.password.Load().(string)), bcrypt.MinCost)
		if err == nil {
			err = os.WriteFile(passwords, fmt.Appendf(nil, "%s:%s\n", registryUser, hash), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	p.changed(t)
	config := filepath.Join(dir, "config.yml")
	text := fmt.Sprintf("version: 0.1\nstorage:\n  filesystem:\n    rootdirectory: %q\nhttp:\n  addr: %s\n"+
		"auth:\n  htpasswd:\n    realm: private\n    path: %q\n",
		filepath.Join(dir, "store"), p.addr, passwords)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	said := &lockedBuffer{}
	cmd := exec.CommandContext(ctx, "docker-registry", "serve", config)
	cmd.Stdout, cmd.Stderr = said, said
	free.Close()
	if err := cmd.Start(); err != nil {
		t.Fatalf("docker-registry (scripts/setup.sh test installs it): %v", err)
	}
	t.Cleanup(func() {
		cancel()
		_ = cmd.Wait() // it was killed
		if t.Failed() {
			t.Logf("==> output of the registry:\n%s", said)
		}
	})
	eventually(t, "the registry answers", stepTimeout, func() error {
		conn, err := net.Dial("tcp", p.addr)
		if err == nil {
			conn.Close()
		}
		return err
	})
	return p
}

// startTokenRegistry starts a proxy in front of the lab's registry. The proxy requires a token, which it issues for the
// password.
func startTokenRegistry(t *testing.T, c *testCluster) *privateRegistry {
	t.Helper()
	l, err := net.Listen("tcp", net.JoinHostPort(c.MachineAddr().String(), "0"))
	if err != nil {
		t.Fatal(err)
	}
	p := &privateRegistry{addr: l.Addr().String(), changed: func(*testing.T) {}}
	p.password.Store("first")
	behind := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: c.Registry()})
		r.Out.Host = r.In.Host // for the URLs at which uploads continue
		r.Out.Header.Del("Authorization")
	}}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /token", func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		if user != registryUser || password != p.password.Load() {
			http.Error(w, `{"details":"incorrect username or password"}`, http.StatusUnauthorized)
			return
		}
		fmt.Fprintf(w, `{"token":"token-for-%s","expires_in":60}`, password)
	})
	mux.HandleFunc("/v2/", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer token-for-"+p.password.Load().(string) {
			w.Header().Set("Www-Authenticate", fmt.Sprintf(`Bearer realm="http://%s/token",service="door"`, p.addr))
			http.Error(w, `{"errors":[{"code":"UNAUTHORIZED","message":"authentication required"}]}`,
				http.StatusUnauthorized)
			return
		}
		behind.ServeHTTP(w, r)
	})
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: mux}}
	server.Start()
	t.Cleanup(server.Close)
	return p
}
