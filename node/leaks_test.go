package node

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/manager/identity"
)

// recorder collects everything that nodes log and return: their logs at level Debug, and the responses of their
// APIs.
type recorder struct {
	t *testing.T

	mu        sync.Mutex
	log       bytes.Buffer      // guarded by mu
	responses map[string]string // guarded by mu; by request
	secrets   map[string]string // what each secret text is
}

func (r *recorder) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.log.Write(p)
}

func (r *recorder) node(change ...func(*Config)) *Node {
	return newNode(r.t, append(change, func(c *Config) {
		c.Logger = slog.New(slog.NewJSONHandler(r, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})...)
}

// addSecret remembers a secret in the forms in which it might leak.
func (r *recorder) addSecret(what string, value []byte) {
	for form, text := range map[string]string{
		"":            string(value),
		" in base64":  base64.StdEncoding.EncodeToString(value),
		" in hex":     hex.EncodeToString(value),
		" as numbers": strings.Trim(fmt.Sprint(value), "[]"),
	} {
		r.secrets[strings.TrimRight(text, "=")] = what + form
	}
}

// addSecretsOf remembers the secrets of a manager's cluster and disk.
func (r *recorder) addSecretsOf(n *Node) {
	r.t.Helper()
	id, c := n.Info().NodeID, snapshot(r.t, n).Cluster()
	for role, token := range map[string]string{"worker": c.JoinTokens.Worker, "manager": c.JoinTokens.Manager} {
		r.addSecret("a join token for a "+role, []byte(secretPart(token)))
	}
	block, _ := pem.Decode(c.RootCAKey)
	r.addSecret("the key of the root CA", block.Bytes)
	r.addSecret("the key of the mesh", c.MeshKey)
	if len(c.UnlockKeys) > 0 {
		r.addSecret("the unlock key", c.UnlockKeys)
	}
	newest, older, err := n.keys.Keys()
	must(r.t, err)
	for i, k := range append(older, newest) {
		r.addSecret(fmt.Sprintf("data key %d of %s", i, id), k)
	}
	var plain []byte
	wait.Until(r.t, func() error { // the node may replace its data key between the two steps
		sealed, err := os.ReadFile(certificateKey(n))
		if err == nil {
			plain, err = n.keys.Open(sealed)
		}
		return err
	})
	block, _ = pem.Decode(plain)
	r.addSecret("the key of the certificate of "+id, block.Bytes)
}

// secretPart returns the part of a join token that must stay secret.
func secretPart(token string) string { return token[strings.LastIndex(token, "-")+1:] }

// ask sends a request to a node's socket and records the response. Of a stream it reads only the beginning.
func (r *recorder) ask(n *Node, method, path string, body any, header ...string) (int, string) {
	r.t.Helper()
	raw, err := json.Marshal(body)
	must(r.t, err)
	ctx, cancel := context.WithTimeout(r.t.Context(), wait.Limit)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://node"+path, bytes.NewReader(raw))
	must(r.t, err)
	req.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	status, headers, response := 0, "", ""
	if resp, err := (&http.Client{Transport: socketTransport(n)}).Do(req); err == nil {
		if strings.HasPrefix(path, "/events") || strings.Contains(path, "/logs") || path == "/miniswarm/record" {
			defer time.AfterFunc(300*time.Millisecond, cancel).Stop()
		}
		all, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		status, headers, response = resp.StatusCode, fmt.Sprint(resp.Header), string(all)
	} else {
		response = err.Error()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	request := fmt.Sprintf("%s %s of %s, number %d", method, path, n.cfg.StateDir, len(r.responses))
	r.responses[request] = headers + response
	return status, response
}

// want is like ask, and checks the status.
func (r *recorder) want(status int, n *Node, method, path string, body any, header ...string) string {
	r.t.Helper()
	got, text := r.ask(n, method, path, body, header...)
	if got != status {
		r.t.Fatalf("%s %s: %d %s, want %d", method, path, got, text, status)
	}
	return text
}

// create returns the id of the object that a request creates.
func (r *recorder) create(n *Node, path string, body any, header ...string) string {
	r.t.Helper()
	var response struct{ ID string }
	text := r.want(http.StatusCreated, n, http.MethodPost, path, body, header...)
	must(r.t, json.Unmarshal([]byte(text), &response))
	return response.ID
}

// join sends a request to join the cluster of a manager. It returns the status.
func (r *recorder) join(n *Node, manager, token string) int {
	r.t.Helper()
	status, _ := r.ask(n, http.MethodPost, "/swarm/join", swarm.JoinRequest{
		ListenAddr:   freePort(r.t),
		RemoteAddrs:  []string{manager},
		JoinToken:    token,
		Availability: swarm.NodeAvailabilityDrain,
	})
	return status
}

// No key, token or secret appears in a log or in a response. The test takes a cluster through good and bad requests,
// and then searches everything for every secret.
func TestSecretsNeverLeak(t *testing.T) {
	t.Parallel()
	r := &recorder{t: t, responses: map[string]string{}, secrets: map[string]string{}}
	first := r.node(withoutEngine)
	run(t, first)
	r.want(http.StatusOK, first, http.MethodPost, "/swarm/init",
		swarm.InitRequest{ListenAddr: freePort(t), AutoLockManagers: true})
	r.addSecretsOf(first)
	addr := first.current().state.AdvertiseAddr
	tokens := snapshot(t, first).Cluster().JoinTokens

	worker, second := r.node(), r.node()
	run(t, worker)
	stopSecond := run(t, second)
	r.tryWrongTokens(worker, addr, tokens)
	for n, token := range map[*Node]string{worker: tokens.Worker, second: tokens.Manager} {
		if status := r.join(n, addr, token); status != http.StatusOK {
			t.Errorf("join: %d", status)
		}
	}
	wait.For(t, "second manager", func() bool { return snapshot(t, second) != nil })
	awaitSealed(t, second, snapshot(t, first).Cluster().UnlockKeys)
	r.addSecretsOf(second)
	ids := r.createObjects(first, second)

	changeSettings := func(query string) {
		t.Helper()
		c := snapshot(t, first).Cluster()
		path := fmt.Sprintf("/swarm/update?version=%d&%s", c.Version.Index, query)
		r.want(http.StatusOK, first, http.MethodPost, path, c.Spec)
		r.addSecretsOf(first)
	}
	unlock := func(n *Node, key string) int {
		t.Helper()
		status, _ := r.ask(n, http.MethodPost, "/swarm/unlock", swarm.UnlockRequest{UnlockKey: key})
		return status
	}
	former := identity.UnlockKey(snapshot(t, first).Cluster().UnlockKeys)
	changeSettings("rotateManagerUnlockKey=true")
	key := identity.UnlockKey(snapshot(t, first).Cluster().UnlockKeys)
	awaitSealed(t, first, key)
	awaitSealed(t, second, key)
	unlock(first, key.Text()) // which are not locked
	unlock(worker, key.Text())
	must(t, stopSecond())
	second, _ = restarted(t, second)
	awaitState(t, second, swarm.LocalNodeStateLocked)
	r.readEverything(second, ids)
	bare := strings.TrimPrefix(key.Text(), "SWMKEY-1-")
	for _, wrong := range []string{former.Text(), bare, key.Text() + "A", "SWMKEY-2-" + bare, tokens.Manager} {
		unlock(second, wrong)
	}
	if status := unlock(second, key.Text()); status != http.StatusOK {
		t.Errorf("unlock: %d", status)
	}
	wait.For(t, "unlocked manager", func() bool { return snapshot(t, second) != nil })
	changeSettings("rotateWorkerToken=true&rotateManagerToken=true")
	late := r.node()
	run(t, late)
	if status := r.join(late, addr, tokens.Worker); status < 400 {
		t.Errorf("join with a former token: %d", status)
	}
	r.addSecretsOf(second)

	for _, n := range []*Node{first, second, worker} {
		r.readEverything(n, ids)
	}
	r.want(http.StatusOK, worker, http.MethodPost, "/swarm/leave", nil)
	r.ask(second, http.MethodPost, "/swarm/leave", nil)
	r.searchSecrets()
}

func (r *recorder) tryWrongTokens(n *Node, addr string, tokens swarm.JoinTokens) {
	r.t.Helper()
	foreign, err := identity.NewJoinTokens([]byte("another root"), nil)
	must(r.t, err)
	r.addSecret("a token of another cluster", []byte(secretPart(foreign.Manager)))
	for _, wrong := range []string{
		foreign.Manager,
		strings.TrimSuffix(tokens.Worker, secretPart(tokens.Worker)) + secretPart(foreign.Manager),
		tokens.Worker[:len(tokens.Worker)-3],
		tokens.Worker + "x",
		"SWMKEY" + strings.TrimPrefix(tokens.Worker, "SWMTKN"),
		secretPart(tokens.Manager),
		strings.ToUpper(tokens.Manager),
	} {
		if status := r.join(n, addr, wrong); status < 400 {
			r.t.Errorf("join with a wrong token: %d", status)
		}
	}
}

// createObjects creates a secret, a config and a service with credentials, with some wrong requests in between. It
// returns the ids of all objects that can be read, by their names in the API.
func (r *recorder) createObjects(first, second *Node) map[string]string {
	t, post := r.t, http.MethodPost
	t.Helper()
	password := []byte("correct-horse-battery-staple")
	credentials := base64.URLEncoding.EncodeToString([]byte(`{"username":"u","password":"open-sesame-99"}`))
	r.addSecret("a secret", password)
	r.addSecret("a password of a registry", []byte("open-sesame-99"))
	r.addSecret("credentials of a registry", []byte(credentials))

	ids := map[string]string{"nodes": first.Info().NodeID, "networks": "ingress"}
	secret := swarm.SecretSpec{Annotations: swarm.Annotations{Name: "pw"}, Data: password}
	ids["secrets"] = r.create(first, "/secrets/create", secret)
	ids["configs"] = r.create(first, "/configs/create",
		swarm.ConfigSpec{Annotations: swarm.Annotations{Name: "cf"}, Data: []byte("shown")})
	r.ask(first, post, fmt.Sprintf("/secrets/%s/update?version=0", ids["secrets"]), secret)
	for _, wrong := range []any{
		secret, // its name exists
		map[string]any{"Name": "bad name!", "Data": password},
		map[string]any{"Name": "x", "Data": password, "Templating": map[string]any{"Name": "nope"}},
		map[string]any{"Name": "x", "Data": base64.StdEncoding.EncodeToString(password) + "!"},
	} {
		r.ask(first, post, "/secrets/create", wrong)
	}

	spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "web"}}
	ids["stacks"], ids["containers"] = "shop", "none" // the engine has no containers
	spec.Labels = map[string]string{"com.docker.stack.namespace": ids["stacks"]}
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
		Image: "registry.invalid/web:1",
		Secrets: []*swarm.SecretReference{{
			SecretID:   ids["secrets"],
			SecretName: "pw",
			File:       &swarm.SecretReferenceFileTarget{Name: "pw", UID: "0", GID: "0", Mode: 0o444},
		}},
	}
	const header = "X-Registry-Auth"
	ids["services"] = r.create(first, "/services/create", spec, header, credentials)
	wait.Until(t, func() error { // the orchestrator may change the new service's version
		version := snapshot(t, first).Service(ids["services"]).Version.Index
		path := fmt.Sprintf("/services/%s/update?version=%d", ids["services"], version)
		if status, text := r.ask(second, post, path, spec, header, credentials); status != http.StatusOK {
			return fmt.Errorf("POST %s: %d %s", path, status, text)
		}
		return nil
	})
	r.ask(first, post, "/services/create", spec, header, credentials+"!")
	r.ask(first, post, "/miniswarm/plan", spec, header, credentials)
	wait.For(t, "task", func() bool {
		for task := range snapshot(t, first).Tasks() {
			ids["tasks"] = task.ID
		}
		return ids["tasks"] != ""
	})
	return ids
}

// readEverything sends all GET requests of the API.
func (r *recorder) readEverything(n *Node, ids map[string]string) {
	r.t.Helper()
	for _, path := range getPaths(r.t, ids) {
		r.ask(n, http.MethodGet, path, nil)
	}
}

var getRoute = regexp.MustCompile(`"GET (/[^"]*)"`)

// getPaths returns all paths of the API that can be read, according to its source code, with the ids of objects.
func getPaths(t *testing.T, ids map[string]string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("..", "manager", "engineapi", "*.go"))
	must(t, err)
	var source []byte
	for _, file := range append(files, filepath.Join("..", "internal", "api", "routes.go")) {
		if !strings.HasSuffix(file, "_test.go") {
			text, err := os.ReadFile(file)
			must(t, err)
			source = append(source, text...)
		}
	}
	var paths []string
	for _, m := range getRoute.FindAllStringSubmatch(string(source), -1) {
		path := strings.ReplaceAll(m[1], "{page}", "metrics")
		for noun, id := range ids {
			path = strings.ReplaceAll(path, "/"+noun+"/{id}", "/"+noun+"/"+id)
		}
		if strings.Contains(path, "{") {
			t.Errorf("%s: createObjects has no object for this path", path)
		}
		if strings.HasSuffix(path, "/logs") {
			path += "?stdout=1"
		}
		paths = append(paths, path)
	}
	if len(paths) < 30 || !slices.Contains(paths, "/miniswarm/record") {
		t.Errorf("found only the paths %v", paths)
	}
	return append(paths, "/services?status=true", "/metrics", "/healthz", "/readyz",
		"/miniswarm/services/"+ids["services"]+"/explain?verbose=1")
}

// intended are the responses that show a secret to users who may manage the cluster, and which secret that is.
var intended = map[string]string{"GET /swarm of": "a join token for", "GET /swarm/unlockkey of": "the unlock key"}

// searchSecrets searches the logs and the responses for every secret.
func (r *recorder) searchSecrets() {
	r.t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.log.Len() == 0 || len(r.secrets) < 40 || len(r.responses) < 100 {
		r.t.Fatalf("only %d bytes of log, %d secrets and %d answers", r.log.Len(), len(r.secrets), len(r.responses))
	}
	log, shown := r.log.String(), map[string]bool{}
	for value, what := range r.secrets {
		if len(value) < 12 {
			r.t.Errorf("%s is too short to search for", what)
		}
		if at := strings.Index(log, value); at >= 0 {
			r.t.Errorf("%s is in the log: %s", what, log[max(0, at-200):min(len(log), at+200)])
		}
		for request, response := range r.responses {
			if !strings.Contains(response, value) {
				continue
			}
			if path := intendedResponse(request, what); path != "" {
				shown[path] = true
				continue
			}
			r.t.Errorf("%s is in the answer to %s: %s", what, request, response)
		}
	}
	if len(shown) != len(intended) {
		r.t.Errorf("only %v showed a secret as intended", shown)
	}
}

func intendedResponse(request, secret string) string {
	for path, what := range intended {
		if strings.HasPrefix(request, path) && strings.HasPrefix(secret, what) {
			return path
		}
	}
	return ""
}
