package dockercli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
)

var pinnedImage = "app:1@sha256:" + strings.Repeat("a", 64)

// oneService is a daemon with one service, whose replica has run for an hour, and with a registry that is down.
type oneService struct {
	t    *testing.T
	host string

	mu         sync.Mutex // guards the fields below
	service    swarm.Service
	planned    swarm.ServiceSpec // of the last dry run
	updates    int
	written    []string // the paths of written anonymous volumes
	imageCheck int      // the status of the response; 0 drops the connection
}

func startOneService(t *testing.T) *oneService {
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	d := &oneService{t: t, imageCheck: http.StatusNoContent}
	server := httptest.NewServer(d)
	t.Cleanup(server.Close)
	d.host = "tcp://" + server.Listener.Addr().String()
	return d
}

func (d *oneService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	d.mu.Lock()
	defer d.mu.Unlock()
	w.Header().Set("Api-Version", "1.51")
	w.Header().Set("Content-Type", "application/json")
	var response any = struct{}{}
	switch path := strings.TrimPrefix(r.URL.Path, "/v1.51"); {
	case strings.HasPrefix(path, "/distribution/"):
		w.WriteHeader(http.StatusGatewayTimeout)
		response = map[string]string{"message": "no answer"}
	case path == "/miniswarm/images/check" && d.imageCheck == 0:
		panic(http.ErrAbortHandler)
	case path == "/miniswarm/images/check":
		w.WriteHeader(d.imageCheck)
		response = map[string]string{"message": "no such image"}
	case path == api.AnonymousData.URL(nil, "id"):
		response = d.written
	case path == api.Check.Path():
		response = api.CheckResponse{FeatureLevel: cluster.CurrentFeatureLevel}
	case path == "/miniswarm/plan":
		var plan dryrun.Request
		_ = json.NewDecoder(r.Body).Decode(&plan)
		d.planned = plan.Services[0].Spec
	case path == "/miniswarm/rollouts":
		response = json.RawMessage(`{"id":{"State":"succeeded"}}`)
	case strings.HasSuffix(path, "/releases"):
		response = api.Release{ID: "release", Number: 1}
	case strings.Contains(path, "/releases/") && r.Method == http.MethodGet:
		response = api.ReleaseOutcome{State: cluster.ReleaseSucceeded}
	case path == "/info":
		response = json.RawMessage(`{"Swarm":{"ControlAvailable":true}}`)
	case path == "/networks", path == "/nodes", path == "/miniswarm/images", path == "/services" && d.service.ID == "":
		response = []any{}
	case path == "/services":
		response = []swarm.Service{d.service}
	case path == "/services/create", strings.HasSuffix(path, "/update"):
		d.updates++
		d.service.ID, d.service.Spec = "id", swarm.ServiceSpec{}
		_ = json.NewDecoder(r.Body).Decode(&d.service.Spec)
		response = d.service
	case strings.HasSuffix(path, "/warnings"):
		response = json.RawMessage(`{"Warnings":[{"Nodes":["vm1","vm3"],"Message":"port \u001b[2Jin use"}]}`)
	case strings.HasPrefix(path, "/services/"):
		response = d.service
	case path == "/tasks":
		status := swarm.TaskStatus{State: swarm.TaskStateRunning, Timestamp: time.Now().Add(-time.Hour)}
		response = []swarm.Task{{ID: "task", ServiceID: "id", Slot: 1, DesiredState: status.State, Status: status}}
	}
	_ = json.NewEncoder(w).Encode(response)
}

func (d *oneService) edit(change func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change()
}

// run runs a command line, with a Compose file as its input, and returns all that it prints.
func (d *oneService) run(line string) string {
	ctx, cancel := context.WithTimeout(d.t.Context(), time.Minute)
	defer cancel()
	var out strings.Builder
	in := io.NopCloser(strings.NewReader("services: {web: {image: 'app:1', deploy: {replicas: 1}}}"))
	args := strings.Fields(line)
	for _, n := range Nouns() {
		if n.Name != args[0] {
			continue
		}
		if err := n.Run(ctx, Env{Stdin: in, Stdout: &out, Stderr: &out, Host: d.host}, args[1:]); err != nil {
			fmt.Fprintln(&out, "error:", err)
		}
	}
	return out.String()
}

// deployPinned deploys the stack as if the registry had responded.
func (d *oneService) deployPinned() {
	d.run("stack deploy -d -c - s")
	d.edit(func() {
		d.service.Spec.TaskTemplate.ContainerSpec.Image = pinnedImage
		d.service.Spec.TaskTemplate.Placement = &swarm.Placement{Platforms: []swarm.Platform{{OS: "linux"}}}
	})
}

func TestUnreachableRegistryLeavesTheDigest(t *testing.T) {
	for _, c := range []struct{ line, image, says string }{
		{"stack deploy -d -c - s", pinnedImage, "keeps the digest"},
		{"stack deploy --dry-run -c - s", pinnedImage, "keeps the digest"},
		{"stack deploy -d --resolve-image changed -c - s", pinnedImage, "s_web is unchanged"},
		{"service update -d --image docker.io/library/app:1 s_web", pinnedImage, "keeps the digest"},
		{"service update --dry-run --image app:1 s_web", pinnedImage, "keeps the digest"},
		{"service update -d --image app:2 s_web", "app:2", "could not be accessed"},
		{"service update -d --no-resolve-image --image app:1 s_web", "app:1", "s_web"},
	} {
		d := startOneService(t)
		d.deployPinned()
		out := d.run(c.line)
		d.edit(func() {
			got := d.service.Spec.TaskTemplate
			if strings.Contains(c.line, "--dry-run") {
				got = d.planned.TaskTemplate
			}
			if got.ContainerSpec.Image != c.image || len(got.Placement.Platforms) != 1 || !strings.Contains(out, c.says) {
				t.Errorf("%s: %s on %v; it printed:\n%s", c.line, got.ContainerSpec.Image, got.Placement.Platforms, out)
			}
		})
	}
}

func TestPullPolicyDecidesWhetherToResolve(t *testing.T) {
	for _, c := range []struct {
		policy, flag, running string
		resolves              bool
		note                  string
	}{
		{"missing", "", pinnedImage, false, ""},
		{"${UNSET:-if_not_present}", "", pinnedImage, false, ""},
		{"build", "", pinnedImage, false, ""},
		{"never", "", pinnedImage, false, "read as missing"},
		{"always", "", pinnedImage, true, ""},
		{"daily", "", pinnedImage, true, "read as always"},
		{"every_12h", "", pinnedImage, true, "read as always"},
		{"mising", "", pinnedImage, false, "read as missing: unknown value"},
		{"missing", "--resolve-image=always", pinnedImage, true, ""},
		{"always", "--resolve-image=changed", pinnedImage, false, ""},
		{"missing", "", "app:set-by-hand", true, ""},
		{"missing", "", cluster.ImageHost + "/" + pinnedImage, true, ""},
	} {
		d := startOneService(t)
		d.deployPinned()
		d.edit(func() { d.service.Spec.TaskTemplate.ContainerSpec.Image = c.running })
		file := filepath.Join(t.TempDir(), "compose.yml")
		text := fmt.Sprintf("services: {web: {image: 'app:1', pull_policy: %q, deploy: {replicas: 1}}}", c.policy)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		out := d.run("stack deploy -d -c " + file + " s " + c.flag)
		resolved := strings.Contains(out, "keeps the digest") || strings.Contains(out, "could not be accessed")
		if resolved != c.resolves || !resolved && !strings.Contains(out, "s_web is unchanged") ||
			!strings.Contains(out, c.note) || c.note == "" && strings.Contains(out, "pull_policy") {
			t.Errorf("%+v:\n%s", c, out)
		}
	}
}

func TestExposeIsSent(t *testing.T) {
	file := filepath.Join(t.TempDir(), "compose.yml")
	if err := os.WriteFile(file, []byte("services: {web: {image: 'app:1', expose: [9000, 80]}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	d := startOneService(t)
	out := d.run("stack deploy -d -c " + file + " s")
	d.edit(func() {
		if got := d.service.Spec.Labels[readiness.LabelExpose]; got != "80,9000" || d.updates != 1 {
			t.Errorf("got the label %q:\n%s", got, out)
		}
	})
}

func TestUnchangedDeployDoesNotWait(t *testing.T) {
	d := startOneService(t)
	d.deployPinned()
	out := d.run("stack deploy -c - s")
	if !strings.Contains(out, "Warning: service s_web on vm1, vm3: port in use\nService s_web is unchanged\n"+
		"Release 1 of stack s succeeded in ") {
		t.Errorf("it printed:\n%s", out)
	}
	d.edit(func() { d.service.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused} })
	if out := d.run("stack deploy -d -c - s"); !strings.Contains(out, "Updating service s_web") {
		t.Errorf("for a paused update it printed:\n%s", out)
	}
	d.edit(func() {
		if d.updates != 3 {
			t.Errorf("%d of 3 deployments reached the daemon", d.updates)
		}
	})
}

func TestDroppedImageCheckIsNamed(t *testing.T) {
	d := startOneService(t)
	d.edit(func() { d.imageCheck = 0 })
	out := d.run("stack deploy -d -c - s")
	if !strings.Contains(out, "services.web.image: deployed without a check") || strings.Contains(out, "error:") {
		t.Errorf("it printed:\n%s", out)
	}
}

func TestScheduledJobCommands(t *testing.T) {
	d := startOneService(t)
	d.edit(func() { d.imageCheck = http.StatusUnprocessableEntity })
	file := filepath.Join(t.TempDir(), "compose.yml")
	text := "services: {job: {image: 'app:1', deploy: {mode: replicated-job, labels: {miniswarm.schedule: '@daily'}}}}"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if out := d.run("stack deploy -d --resolve-image never -c " + file + " s"); !strings.Contains(out, "no such image") {
		t.Errorf("a stack whose job has no image:\n%s", out)
	}
	d.run("service create --name job --schedule @daily app:1")
	d.edit(func() {
		if d.updates != 1 || d.service.Spec.Labels[cluster.LabelSchedule] == "" {
			t.Errorf("%d services were created: %v", d.updates, d.service.Spec.Labels)
		}
		d.service.JobStatus = &swarm.JobStatus{JobIteration: swarm.Version{Index: 4}}
	})
	for line, starts := range map[string]bool{
		"service update --force job": true, "service restart job": true, "service update --env-add A=1 job": false,
	} {
		if out := d.run(line); strings.Contains(out, "Started run 4 of job") != starts {
			t.Errorf("%s printed:\n%s", line, out)
		}
	}
}
