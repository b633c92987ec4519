package e2e

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
)

// mockHub responds like Docker Hub. It serves the lab's test image as the repositories "public" and "private".
type mockHub struct {
	addr      string
	registry  http.Handler
	limited   atomic.Bool
	downloads atomic.Int64 // of manifests; Docker Hub counts GET, but not HEAD
}

func startMockHub(t *testing.T, c *testCluster) *mockHub {
	l, err := net.Listen("tcp", net.JoinHostPort(c.MachineAddr().String(), "0"))
	if err != nil {
		t.Fatal(err)
	}
	hub := &mockHub{addr: l.Addr().String()}
	hub.registry = &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: c.Registry()})
		r.Out.URL.Path = strings.NewReplacer("/public/", "/witness/", "/private/", "/witness/").Replace(r.In.URL.Path)
	}}
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: hub}}
	server.Start()
	t.Cleanup(server.Close)
	return hub
}

func (h *mockHub) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	refuse := func(status int, code, message string) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"errors":[{"code":%q,"message":%q}]}`, code, message)
	}
	challenge := fmt.Sprintf(`Bearer realm="http://%s/token",service="hub"`, h.addr)
	token := r.Header.Get("Authorization")
	repository, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/v2/"), "/")
	isAllowed := repository == "" || repository == "public" || repository == "private" && token == "Bearer for-user"
	isDownload := r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/manifests/")
	switch {
	case r.URL.Path == "/token": // anonymous clients get one too
		user, _, _ := r.BasicAuth()
		fmt.Fprintf(w, `{"token":"for-%s"}`, user)
	case token == "":
		w.Header().Set("Www-Authenticate", challenge)
		refuse(http.StatusUnauthorized, "UNAUTHORIZED", "authentication required")
	case !isAllowed:
		w.Header().Set("Www-Authenticate", challenge+`,error="insufficient_scope"`)
		refuse(http.StatusUnauthorized, "UNAUTHORIZED", "authentication required")
	case isDownload && h.limited.Load():
		refuse(http.StatusTooManyRequests, "TOOMANYREQUESTS", "You have reached your pull rate limit.")
	default:
		if isDownload {
			h.downloads.Add(1)
		}
		h.registry.ServeHTTP(w, r)
	}
}

func TestDockerHubResponses(t *testing.T) {
	c := sharedCluster(t).withEnv("DOCKER_CONFIG=" + t.TempDir())
	hub := startMockHub(t, c)
	// deploy deploys the services s0, s1 and so on. No node runs them, so the registry sees only lookups.
	deploy := func(t *testing.T, args string, images ...string) string {
		text := "services:\n"
		for i, image := range images {
			text += fmt.Sprintf("  s%d: {image: '%s/%s', deploy: {placement: {constraints: [node.hostname==none]}}}\n",
				i, hub.addr, image)
		}
		file := writeFile(t, "compose.yml", text)
		return c.runScript(t, "vm1", fmt.Sprintf("%s stack deploy -d -c %s %s 2>&1 && echo accepted || echo refused",
			c.binary, file, args))
	}
	imageOf := func(t *testing.T, service string) string {
		out := c.miniswarm(t, "vm1", "service", "inspect", "-f", "{{.Spec.TaskTemplate.ContainerSpec.Image}}", service)
		return strings.TrimPrefix(strings.TrimSpace(out), hub.addr+"/")
	}
	const denied = "does not exist or needs a login"

	t.Run("mistyped name", func(t *testing.T) {
		expectParts(t, deploy(t, "typo", "public:1", "publik:1"), "services.s1.image", denied, "refused")
		if out := c.miniswarm(t, "vm1", "service", "ls"); strings.Contains(out, "typo") {
			t.Errorf("services were created:\n%s", out)
		}
		c.docker(t, "vm2", "tag", c.witness+":1", hub.addr+"/publik:1")
		defer c.docker(t, "vm2", "rmi", hub.addr+"/publik:1")
		expectParts(t, deploy(t, "typo", "public:1", "publik:1"), "accepted")
	})
	t.Run("stored login", func(t *testing.T) {
		c.docker(t, "vm1", "login", "--username", "user", "--password", "secret", hub.addr)
		expectParts(t, deploy(t, "--with-registry-auth login", "private:1"), "accepted")
		expectParts(t, deploy(t, "login", "private:2", "private:2"), "services.s1.image", denied, "refused")
		expectParts(t, deploy(t, "login", "private:2"), "accepted")
	})
	t.Run("manifest downloads", func(t *testing.T) {
		expect := func(want int64, flags, image, says string) {
			t.Helper()
			hub.downloads.Store(0)
			expectParts(t, deploy(t, flags+" count", image, image), says, "accepted")
			if got := hub.downloads.Load(); got != want {
				t.Errorf("%s %s: %d downloads, want %d", flags, image, got, want)
			}
		}
		expect(1, "", "public:1", "Creating")
		pinned := imageOf(t, "count_s0")
		expect(1, "", "public:1", "unchanged")
		expect(0, "--resolve-image changed", "public:1", "unchanged")
		expect(1, "--dry-run", "public:2", "")
		expect(1, "", "public:2", "Updating")
		expect(1, "", pinned, "Updating")
		expect(0, "", pinned, "")
		expect(0, "--dry-run", pinned, "")
	})
	t.Run("rate limit", func(t *testing.T) {
		expectParts(t, deploy(t, "limit", "public:1"), "accepted")
		hub.limited.Store(true)
		expectParts(t, deploy(t, "limit", "public:1", "public:2"),
			"HTTP 429", "keeps its digest", "limit_s0 is unchanged", "gets no digest", "registry mirror", "accepted")
	})
}
