package engineapi

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
)

// editWeb updates the service web through the API of that version.
func (w *world) editWeb(version string, edit func(*swarm.ServiceSpec), header ...string) response {
	svc := must[swarm.Service](w, 200, "GET", "/services/web", nil)
	edit(&svc.Spec)
	return w.do("POST", fmt.Sprintf("%s/services/web/update?version=%d", version, svc.Version.Index), svc.Spec, header...)
}

func TestMissingImageOfAnUpdateOrASchedule(t *testing.T) {
	t.Parallel()
	const lacks = "200 OK\r\n\r\n{\"Missing\":true}"
	for _, c := range []struct {
		name, registry, node string
		want                 int
	}{
		{"nobody has it", "manifest unknown: manifest unknown", lacks, 422},
		{"a node has it", "manifest unknown", "200 OK\r\n\r\n{}", 200},
		{"an older node cannot tell", "manifest unknown", "404 Not Found\r\n\r\n", 200},
		{"access is denied", "denied: requested access to the resource is denied", lacks, 422},
		{"access is denied, but a node has it", "denied", "200 OK\r\n\r\n{}", 200},
		{"the rate limit is reached", "toomanyrequests: pull rate limit", lacks, 200},
		{"the registry is down", "connection refused", lacks, 200},
	} {
		w := newWorld(t)
		w.control.put(t, append(aCluster(), aNode("node2", "vm2"), aService("id", "web", 1))...)
		w.engine.mu.Lock()
		w.engine.distribution = func(w http.ResponseWriter, _ *http.Request) {
			httpapi.WriteError(w, apierror.New(http.StatusInternalServerError, "%s", c.registry))
		}
		w.engine.mu.Unlock()
		w.control.agents = map[string]func() net.Conn{"node2": func() net.Conn {
			ours, theirs := net.Pipe()
			go func() {
				defer theirs.Close()
				_, _ = http.ReadRequest(bufio.NewReader(theirs))
				fmt.Fprint(theirs, "HTTP/1.0 "+c.node)
			}()
			return ours
		}}
		spec := serviceSpec("web")
		spec.TaskTemplate.ContainerSpec.Image = "app:nosuch"
		dry := w.do("POST", "/miniswarm/plan", dryrun.Request{Services: []dryrun.Service{{ID: "web", Spec: spec}}})
		if a := w.editWeb("", func(s *swarm.ServiceSpec) { *s = spec }); a.status != c.want || dry.status != c.want {
			t.Errorf("%s: update %d %s, dry run %d, want %d", c.name, a.status, a.body, dry.status, c.want)
		}
		for name, schedule := range map[string]string{"job": "", "nightly": "@daily"} {
			spec.Name, spec.Labels[cluster.LabelSchedule] = name, schedule
			spec.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
			wantDry, want := 200, 201
			if schedule != "" && c.want == 422 {
				wantDry, want = 422, 422
			}
			dry := w.do("POST", "/miniswarm/plan", dryrun.Request{Services: []dryrun.Service{{Spec: spec}}})
			if a := w.do("POST", "/services/create", spec); a.status != want || dry.status != wantDry {
				t.Errorf("%s: create %s %d %s, dry run %d, want %d", c.name, name, a.status, a.body, dry.status, want)
			}
		}
	}
}

func TestImageCheckUsesTheStoredLogin(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	private := aService("id1", "private", 1)
	private.RegistryAuth = "right"
	w.control.put(t, append(aCluster(), private, aService("id2", "public", 1))...)
	w.engine.mu.Lock()
	w.engine.distribution = func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(headerRegistryAuth) != "right" {
			httpapi.WriteError(w, apierror.New(http.StatusForbidden, "denied"))
		}
	}
	w.engine.mu.Unlock()
	for _, c := range []struct {
		query, login string
		want         int
	}{
		{"&service=", "", 422},
		{"&service=", "right", 204},
		{"&service=id1", "", 204},
		{"&service=id1", "wrong", 422},
		{"&service=id2", "", 422},
		{"", "", 204}, // an older client may mean the private service
	} {
		a := w.do("GET", "/miniswarm/images/check?image=app:2"+c.query, nil, headerRegistryAuth, c.login)
		if a.status != c.want {
			t.Errorf("%+v: %d %s", c, a.status, a.body)
		}
	}
}

func TestOnlyForceRunsAScheduledJob(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.control.put(t, aCluster()...)
	spec := serviceSpec("web")
	spec.Labels[cluster.LabelSchedule] = "@daily"
	contains(t, w.do("POST", "/services/create", spec).body, "only a job can have a schedule")
	spec.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
	w.do("POST", "/services/create", spec)
	for i, c := range []struct {
		edit    func(*swarm.ServiceSpec)
		run     uint64
		started bool
	}{
		{func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Args = []string{"a"} }, 0, false},
		{func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ }, 1, true},
		{func(*swarm.ServiceSpec) {}, 1, true},
		{func(s *swarm.ServiceSpec) { *s.Mode.ReplicatedJob.TotalCompletions++ }, 2, false},
	} {
		w.editWeb("", c.edit)
		st := w.control.snapshot().ServiceNamed("web").JobStatus
		if st.JobIteration.Index != c.run || st.LastExecution.IsZero() == c.started {
			t.Errorf("after update %d: %+v", i, st)
		}
	}
}
