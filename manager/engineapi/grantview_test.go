package engineapi

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/access/routes"
	"github.com/miniswarm/miniswarm/internal/access/view"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/recording"
	"github.com/miniswarm/miniswarm/orchestrator"
)

const (
	private     = "PRIVATE"
	privateText = `unhealthy container; its health check printed "` + private + `"`
)

// privateStack returns a stack whose objects all have its name as their id, and a mark in every private field.
func privateStack(name string) []cluster.Object {
	labels := map[string]string{cluster.LabelStack: name, "api.token": private, "db": "postgres://u:" + private + "@db"}
	options := map[string]string{"o": private}
	svc := aService(name, name+"_web", 1)
	svc.Spec.Labels, svc.RegistryAuth, svc.PreviousRegistryAuth = labels, private, private
	svc.Spec.TaskTemplate.LogDriver = &swarm.Driver{Name: "splunk", Options: options}
	svc.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
		Image: "web", Labels: labels, Env: []string{"A=" + private}, Command: []string{private}, Args: []string{private},
		Healthcheck: &container.HealthConfig{Test: []string{"CMD", private}},
		Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "v", Target: "/v", VolumeOptions: &mount.VolumeOptions{
			Labels: labels, DriverConfig: &mount.Driver{Options: options},
		}}},
	}
	svc.PreviousSpec = new(svc.Spec)
	svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused, Message: privateText}
	svc.UpdateDetails = &cluster.UpdateDetails{Why: privateText}
	network, secret, config := &cluster.Network{}, &cluster.Secret{}, &cluster.Config{}
	named := swarm.Annotations{Name: name, Labels: labels}
	network.ID, network.Spec.Annotations = name, named
	secret.ID, secret.Spec.Annotations, secret.Spec.Data = name, named, []byte(private)
	config.ID, config.Spec.Annotations, config.Spec.Data = name, named, []byte(private)
	task := aTask(name, svc, 1, "node1", swarm.TaskStateFailed)
	task.Spec, task.ServiceAnnotations, task.RegistryAuth = svc.Spec.TaskTemplate, svc.Spec.Annotations, private
	task.Status.Err, task.NetworksAttachments = privateText, []swarm.NetworkAttachment{{Network: network.Network}}
	release := &cluster.Release{
		ID: name, Stack: name, Number: 1, State: cluster.ReleaseFailed, Reason: privateText,
		Services: []swarm.ServiceSpec{svc.Spec}, Logins: map[string]string{svc.Spec.Name: private},
		Networks: map[string]swarm.NetworkSpec{name: network.Spec},
	}
	return []cluster.Object{network, secret, config, svc, task, release}
}

func privateWorld(t *testing.T) *world {
	w := withAllRoutes(t, func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(privateText) })
	w.control.put(t, append(privateStack("prod"), privateStack("staging")...)...)
	w.control.put(t, aManager("node1", "vm1"), &cluster.Notifier{ID: cluster.NotifierID, URL: private},
		&cluster.Issuer{ID: cluster.OwnIssuerID, Key: []byte(private)},
		&cluster.Certificate{ID: "a.test", Key: []byte(private), Ordering: cluster.Ordering{Key: []byte(private)}})
	w.control.decisions = map[string][]orchestrator.Decision{"prod": {{Reason: privateText}}}
	return w
}

// hasPrivate also finds the mark as JSON has it in bytes, and the cluster's tokens.
func hasPrivate(text string) bool {
	return strings.Contains(text, private) || strings.Contains(text, "UFJJVkFURQ") || strings.Contains(text, "SWMTKN")
}

func TestTheViewHasNothingPrivate(t *testing.T) {
	snap := view.Of(privateWorld(t).control.snapshot(), &cluster.Grant{Read: true}, true)
	for _, kind := range cluster.Kinds() {
		for o := range snap.Objects(kind) {
			if text, _ := json.Marshal(o); hasPrivate(string(text)) {
				t.Errorf("%s: %s", kind, text)
			}
		}
	}
	if c := snap.Cluster(); c.RootCAKey != nil || snap.Task("prod") == nil {
		t.Errorf("the root key has %d bytes, the task is %v", len(c.RootCAKey), snap.Task("prod"))
	}
}

func TestNoResponseToAViewerIsPrivate(t *testing.T) {
	w := privateWorld(t)
	viewer, shownToAdmin := w.grant(cluster.Grant{Name: "viewer", Read: true}), 0
	viewer.api, w.api = nil, nil // the marks are not valid in Docker's document
	for route, class := range routes.Table {
		if class != routes.Any && class != routes.Explain && class != routes.Read {
			continue
		}
		method, path := requestFor(route, "prod")
		for _, query := range []string{"?until=1&verbose=1", "?until=1&stale=1", "?until=1&summary=1&status=1"} {
			if path == "/events" { // the fake engine never ends its events
				query += `&filters={"scope":["swarm"]}`
			}
			admin, got := w.do(method, path+query, nil), viewer.do(method, path+query, nil)
			if hasPrivate(got.body) || got.status != admin.status {
				t.Errorf("%s %s: %d %s\nan administrator gets %d", method, path+query, got.status, got.body, admin.status)
			}
			if hasPrivate(admin.body) {
				shownToAdmin++
			}
		}
	}
	if shownToAdmin < 40 {
		t.Errorf("only %d responses to an administrator have the mark", shownToAdmin)
	}
}

func TestADeployKeySeesOnlyItsStacks(t *testing.T) {
	w := privateWorld(t)
	for _, task := range []string{"prod", "staging"} {
		w.control.setLog(task, func(_ context.Context, _ protocol.LogRequest, each func(protocol.LogMessage) error) error {
			return each(protocol.LogMessage{Stream: "stdout", Data: []byte("a line\n")})
		})
	}
	ci := w.grant(cluster.Grant{Name: "ci", Stacks: []string{"staging"}})
	both := w.grant(cluster.Grant{Name: "both", Read: true, Stacks: []string{"staging"}})
	logs := w.grant(cluster.Grant{Name: "logs", Read: true, Logs: true})
	ci.api, both.api, logs.api = nil, nil, nil
	for _, route := range []api.Route{
		"GET /services/{id}", "GET /tasks/{id}", api.StackHistory, api.ExplainService, api.ExplainTask,
		api.AnonymousData,
		"GET /services/{id}/logs", "GET /tasks/{id}/logs", api.StackLogs, api.ServiceLogs, api.TaskLogs,
	} {
		found := func(holder *world, id string) bool {
			return holder.do("GET", route.Path(id)+"?stdout=1", nil).status == http.StatusOK
		}
		if !found(ci, "staging") || found(ci, "prod") || !found(logs, "prod") ||
			found(both, "prod") == (routes.Table[route] == routes.Logs) {
			t.Errorf("%s: ci finds staging: %t, prod: %t; with --read: %t, with --logs: %t", route,
				found(ci, "staging"), found(ci, "prod"), found(both, "prod"), found(logs, "prod"))
		}
	}
	if a := ci.do("GET", "/tasks/removed123456/logs?stdout=1&since=1", nil); a.status != http.StatusNotFound {
		t.Errorf("the logs of a removed task, whose stack is unknown: %d", a.status)
	}
	if a := ci.do("GET", "/services", nil); strings.Contains(a.body, "prod") || !strings.Contains(a.body, "A="+private) {
		t.Errorf("services: %s", a.body)
	}
}

func TestTheLeaderChecksAForwardedGrant(t *testing.T) {
	leader := privateWorld(t)
	f := follower(t, leader)
	leader.grant(cluster.Grant{Name: "viewer", Read: true})
	f.control.put(t, leader.control.snapshot().Cluster())
	f.control.inTouch = true
	viewer := f.throughRelay("viewer")
	viewer.api = nil
	if a := viewer.do("GET", "/v1.44/services/prod", nil); a.status != http.StatusOK || hasPrivate(a.body) {
		t.Errorf("through a follower: %d %s", a.status, a.body)
	}
	must[any](leader, http.StatusNoContent, "DELETE", api.RemoveGrant.Path("viewer"), nil)
	if a := viewer.do("GET", "/services/prod", nil); a.status != http.StatusForbidden {
		t.Errorf("through a follower that has not heard of the removal: %d %s", a.status, a.body)
	}
}

func TestAConnectionEndsWithItsGrant(t *testing.T) {
	viewer := cluster.Grant{Name: "viewer", Read: true}
	wider := api.GrantRequest{Grant: cluster.Grant{Name: "viewer", Read: true, Logs: true}}
	for name, end := range map[string]func(*world){
		"removed": func(w *world) { must[any](w, http.StatusNoContent, "DELETE", api.RemoveGrant.Path("viewer"), nil) },
		"changed": func(w *world) {
			must[any](w, http.StatusConflict, "POST", api.CreateGrant.Path(), wider)
			must[any](w, http.StatusOK, "POST", api.CreateGrant.Path(), api.GrantRequest{Grant: wider.Grant, Replace: true})
		},
		"no leader": func(w *world) {
			w.control.mu.Lock()
			defer w.control.mu.Unlock()
			w.control.inTouch = false
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := withAllRoutes(t, http.NotFound)
			events, err := w.grant(viewer).http.Get("http://docker/events")
			if err != nil || events.StatusCode != http.StatusOK {
				t.Fatal(events, err)
			}
			defer events.Body.Close()
			again := must[api.GrantResponse](w, http.StatusOK, "POST", api.CreateGrant.Path(), api.GrantRequest{Grant: viewer})
			if again.Before == nil || again.Before.ID != again.Grant.ID {
				t.Errorf("repeating the request has changed the grant: %+v", again)
			}
			end(w)
			if _, err := io.Copy(io.Discard, events.Body); !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Errorf("the stream is not cut off: %v", err)
			}
		})
	}
}

// oneFrame is a leader whose term ends after the first frame.
type oneFrame struct{ Manager }

func (c oneFrame) Frames(ctx context.Context, replayable bool) (<-chan simulate.Frame, error) {
	snap, err := c.Read(ctx)
	frames := make(chan simulate.Frame, 1)
	frames <- simulate.Frame{Snapshot: snap, Full: true, Replayable: replayable}
	close(frames)
	return frames, err
}

// A key that deploys could otherwise set its guesses as variables, and look for their masks in other stacks.
func TestTheMasksInAKeysFramesTellNothing(t *testing.T) {
	w := newWorld(t)
	svc := aService("svc1", "web", 1)
	svc.Spec.TaskTemplate.ContainerSpec.Env = []string{"A=one", "A=two"}
	w.control.put(t, svc)
	c, _ := w.api.forwarder.local.Control()
	for _, grant := range []*cluster.Grant{nil, {Read: true}} {
		ctx, response := caller.With(t.Context(), caller.Caller{Grant: grant}), httptest.NewRecorder()
		err := streamFrames(oneFrame{c}, response, httptest.NewRequestWithContext(ctx, "GET", "/?replayable=1", nil))
		if err != nil || response.Body.Len() == 0 {
			t.Fatalf("no frame: %v", err)
		}
		for f, err := range recording.Read(response.Body) {
			if err != nil {
				t.Fatal(err)
			}
			env := f.Snapshot.Service("svc1").Spec.TaskTemplate.ContainerSpec.Env
			if admin := grant == nil; (env[0] != env[1]) != admin || f.Replayable != admin {
				t.Errorf("the grant %v sees %q; replayable: %t", grant, env, f.Replayable)
			}
		}
	}
}

func TestFramesAreKeptAliveOnlyOnRequest(t *testing.T) {
	c, _ := newWorld(t).api.forwarder.local.Control()
	for header, want := range map[string]byte{"": '{', "true": '\n'} {
		request, response := httptest.NewRequest("GET", "/", nil), httptest.NewRecorder()
		request.Header.Set(recording.HeaderKeepAlive, header)
		if err := streamFrames(oneFrame{c}, response, request); err != nil || response.Body.Bytes()[0] != want {
			t.Errorf("with the header %q: %.20q, %v", header, response.Body, err)
		}
	}
}

func TestANewGrantHasThePathsOfTheManagerThatWasAsked(t *testing.T) {
	f := follower(t, withAllRoutes(t, http.NotFound))
	f.api.cfg.Socket = "/srv/follower.sock"
	got := must[api.GrantResponse](f, http.StatusOK, "POST", api.CreateGrant.Path(),
		api.GrantRequest{Grant: cluster.Grant{Name: "viewer", Read: true, Key: testKey}})
	if got.Socket != f.api.cfg.Socket || got.Program == "" {
		t.Errorf("got %+v", got)
	}
}
