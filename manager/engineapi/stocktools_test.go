package engineapi

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/testkit/enginemock"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/localengine"
)

func TestInitAndJoinRequestsOfLibraries(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.local.set(swarm.Info{}, nil, errNever)
	for _, path := range []string{"/swarm/init", "/swarm/join"} {
		w.refused("POST", path, `{"ListenAddr":""}`, 400, `invalid ListenAddr "": invalid empty address`)
	}
	w.refused("POST", "/swarm/join", `{"ListenAddr":"0.0.0.0:2377","RemoteAddrs":[""]}`, 400,
		`invalid remoteAddr "": invalid empty address`)
	must[string](w, 200, "POST", "/swarm/init",
		`{"ListenAddr":"0.0.0.0:2377","Spec":{"EncryptionConfig":{"AutoLockManagers":true}}}`)
	w.local.set(swarm.Info{}, nil, errNever)
	if !w.local.locked {
		t.Error("the cluster has no autolock")
	}
	if a := w.do("POST", "/swarm/init", `{}`, "User-Agent", "miniswarm/dev"); a.status != 200 {
		t.Errorf("the miniswarm command without an address: %+v", a)
	}
}

func TestRequestsWaitForAStartingManager(t *testing.T) {
	t.Parallel()
	outer := newWorld(t)
	synctest.Test(t, func(t *testing.T) {
		w := outer.inBubble(t)
		active, began := w.local.Info(), time.Now()
		w.local.set(swarm.Info{LocalNodeState: swarm.LocalNodeStatePending}, nil, errNever)
		if a := w.do("GET", "/services", nil); a.status != 503 || time.Since(began) < startupTimeout {
			t.Errorf("a start that hangs: %+v after %s", a, time.Since(began))
		}
		time.AfterFunc(3*time.Second, func() { w.local.set(active, w.control, nil) })
		must[[]swarm.Service](w, 200, "GET", "/services", nil)
	})
}

func TestTaskHasNoContainerStatusBeforeItsContainer(t *testing.T) {
	t.Parallel()
	w, svc := newWorld(t), aService("svc1", "web", 1)
	w.control.put(t, svc)
	for state, want := range map[swarm.TaskState]bool{"assigned": false, "preparing": false, "rejected": true} {
		for i, reported := range []*swarm.ContainerStatus{nil, {}} {
			task := aTask(fmt.Sprint(state, i), svc, 1, "node1", state)
			task.Status.ContainerStatus = reported
			w.control.put(t, task)
			got := must[swarm.Task](w, 200, "GET", "/tasks/"+task.ID, nil).Status.ContainerStatus
			if (got != nil) != want {
				t.Errorf("%s: %+v", task.ID, got)
			}
		}
	}
}

func TestContainersAndEventsNameTheClustersNetworks(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.api = nil // the containers below have few of the fields of the API document
	w.engine.add(networkNamed("front",
		map[string]string{localengine.LabelNetworkID: "frontnet", localengine.LabelNetworkName: "front"}))
	const (
		task = `{"Labels":{"com.docker.swarm.task.id":"t"},"Networks":{"front":{"NetworkID":"engfront"}}}`
		own  = `{"Command":"\"NetworkID\":\"engfront\"","Networks":{"bridge":{"NetworkID":"engbridge"}}}`
	)
	w.engine.others = func(w http.ResponseWriter, r *http.Request) {
		switch filter := r.FormValue("filters"); {
		case r.URL.Path != "/containers/json":
			fmt.Fprint(w, task)
		case strings.Contains(filter, `"front"`), r.FormValue("limit") == "1":
			fmt.Fprint(w, "["+task+"]")
		case filter == "":
			fmt.Fprint(w, "["+task+","+own+","+own+"]")
		default:
			fmt.Fprint(w, "[]")
		}
	}
	shown := strings.Replace(task, "engfront", "frontnet", 1)
	for path, want := range map[string]string{
		"c/json":                                     shown,
		"json":                                       "[" + shown + "," + own + "," + own + "]",
		`json?filters={"network":["frontn"]}`:        "[" + shown + "]",
		`json?filters={"is-task":["true"]}`:          "[" + shown + "]",
		`json?filters={"is-task":["false"]}`:         "[" + own + "," + own + "]",
		`json?filters={"is-task":["false"]}&limit=1`: "[" + own + "]",
	} {
		if a := w.do("GET", "/containers/"+path, nil); a.body != want {
			t.Errorf("%s:\n got %s\nwant %s", path, a.body, want)
		}
	}
	w.engine.events <- `{"Type":"network","Action":"connect","Actor":{"ID":"engfront","Attributes":{"type":"bridge"}}}`
	close(w.engine.events)
	const actor = `{"ID":"frontnet","Attributes":{"name":"front","type":"overlay"}}`
	if a := w.do("GET", "/events", nil); !strings.Contains(a.body, actor) {
		t.Errorf("event: %s", a.body)
	}
}

func TestLocalNetworkOfAFollowerIsCalledUnusable(t *testing.T) {
	t.Parallel()
	f := follower(t, newWorld(t))
	f.engine.add(networkNamed("mine", nil))
	spec := serviceSpec("web")
	spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "mine"}}
	if a := f.do("POST", "/services/create", spec); a.status != 403 ||
		!strings.HasPrefix(a.message(), "The network mine cannot be used with services.") {
		t.Errorf("%+v", a)
	}
}

func TestManagerDoesNotDenyItsRoleForANetworkPlugin(t *testing.T) {
	t.Parallel()
	engine := enginemock.Start(t, enginemock.Engine28,
		func(w http.ResponseWriter, _ *http.Request) { httpapi.WriteError(w, errNever) })
	w := newWorld(t)
	w.serve(strings.TrimPrefix(engine.Host, "unix://"))
	w.refused("POST", "/networks/create", `{"Name":"n","Driver":"gp"}`, 400,
		"rpc error: code = InvalidArgument desc = plugin gp of type NetworkDriver is not supported in swarm mode")
}

func TestBridgeNetworkWithScopeSwarm(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for options, want := range map[string]int{`"Attachable":true`: 501, `"ConfigFrom":{"Network":"c"}`: 501,
		`"Internal":true`: 201} {
		body := fmt.Sprintf(`{"Name":"n%d","Driver":"bridge","Scope":"swarm",%s}`, want, options)
		if a := w.do("POST", "/networks/create", body); a.status != want {
			t.Errorf("%s: %+v", options, a)
		}
	}
}
