package agent

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"

	cerrdefs "github.com/containerd/errdefs"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// engineAccess gives the managers limited access to this node's engine. Below /tasks/{id} they can
// exec into a container and copy files. The container in the path is ignored; the task's container is always used.
type engineAccess struct {
	engine engineclient.Engine
	// container returns the container of a task.
	container func(taskID string) (id string, err error)
	// oneOff reports whether a task is a one-off task. Only its container may be attached to and get signals.
	oneOff func(taskID string) bool
	// beforeCopy prepares the container of a task for copying files. It may be nil.
	beforeCopy func(ctx context.Context, taskID string) error
	// allowed returns which special rights this node's containers may have.
	allowed func() cluster.Allowance
	// nodeName returns the name by which commands know this node.
	nodeName func() string
}

var taskPath = regexp.MustCompile(`^/tasks/([^/]+)(/v[0-9]+\.[0-9]+)?(/.*)$`)

// maxExecRequest limits the size of a request to create a command.
const maxExecRequest = 1 << 20

// ServeHTTP implements http.Handler.
func (a *engineAccess) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	out, err := a.engineRequest(r)
	if err != nil {
		writeEngineError(w, err)
		return
	}
	a.engine.Pass(w, out)
}

func writeEngineError(w http.ResponseWriter, err error) {
	status := http.StatusInternalServerError
	var refused *apierror.Error
	switch {
	case errors.As(err, &refused):
		status = refused.Status
	case errors.Is(err, engineclient.ErrUnavailable):
		status = http.StatusBadGateway
	case cerrdefs.IsNotFound(err):
		status = http.StatusNotFound
	}
	apierror.Write(w, apierror.New(status, "%v", err))
}

func noSuchExec(id string) error {
	return apierror.NoSuchExec.Mark(apierror.New(http.StatusNotFound, "No such exec instance: %s", id))
}

// engineRequest converts a manager's request to a request for the engine, or refuses it.
func (a *engineAccess) engineRequest(r *http.Request) (*http.Request, error) {
	notFound := apierror.New(http.StatusNotFound, "page not found")
	m := taskPath.FindStringSubmatch(r.URL.Path)
	if m == nil {
		return nil, notFound
	}
	task, version, path := m[1], m[2], m[3]
	if path == "/_ping" {
		return withPath(r, path), nil
	}
	containerID, err := a.container(task)
	if err != nil {
		return nil, err
	}
	parts := strings.Split(path[1:], "/")
	if len(parts) != 3 {
		return nil, notFound
	}
	object, id, action := parts[0], parts[1], parts[2]
	switch r.Method + " /" + object + "/{id}/" + action {
	case "POST /containers/{id}/exec":
		if err := a.checkExec(r); err != nil {
			return nil, err
		}
		fallthrough
	case "GET /containers/{id}/json":
		return withPath(r, version+"/containers/"+containerID+"/"+action), nil
	case "POST /containers/{id}/attach", "POST /containers/{id}/resize", "POST /containers/{id}/kill":
		if a.oneOff != nil && a.oneOff(task) {
			return withPath(r, version+"/containers/"+containerID+"/"+action), nil
		}
	case "GET /containers/{id}/archive", "HEAD /containers/{id}/archive", "PUT /containers/{id}/archive":
		if a.beforeCopy != nil {
			err = a.beforeCopy(r.Context(), task)
		}
		return withPath(r, version+"/containers/"+containerID+"/"+action), err
	case "POST /exec/{id}/start", "POST /exec/{id}/resize", "GET /exec/{id}/json":
		owner, err := a.engine.ExecContainer(r.Context(), id)
		switch {
		case err != nil:
			return nil, err
		case owner != containerID:
			return nil, noSuchExec(id)
		}
		return withPath(r, version+path), nil
	}
	return nil, notFound
}

func withPath(r *http.Request, path string) *http.Request {
	out := r.Clone(r.Context())
	out.URL.Path, out.URL.RawPath = path, ""
	return out
}

// checkExec refuses a privileged command on a node that does not allow privileged containers.
func (a *engineAccess) checkExec(r *http.Request) error {
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, maxExecRequest))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return apierror.New(http.StatusBadRequest,
			"the command and its environment variables exceed %d MiB; shorten them", maxExecRequest>>20)
	}
	if err != nil {
		return apierror.New(http.StatusBadRequest, "cannot read the body of the exec request: %s", err)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	// This must decode the body as engines do: old ones ignore everything after the first JSON value, and all ignore
	// fields that they do not know.
	var o struct{ Privileged bool }
	if err := json.NewDecoder(bytes.NewReader(body)).Decode(&o); err != nil {
		return apierror.New(http.StatusBadRequest, "cannot read the body of the exec request: %s", err)
	}
	if allow := a.allowed(); o.Privileged && !allow.Privileged {
		allow.Privileged = true // --allow replaces the whole list
		text := fmt.Sprintf("node %[1]s does not allow privileged commands; "+
			"to allow them, run 'miniswarm node update --allow %[2]s %[1]s' on a manager", a.nodeName(), allow)
		return apierror.New(http.StatusForbidden, "%s", text)
	}
	return nil
}

// nodeName returns this node's hostname, or its id while the hostname is not known.
func (a *Agent) nodeName() string {
	if node, _ := a.node.get(); node != nil && node.Description.Hostname != "" {
		return node.Description.Hostname
	}
	return a.cfg.NodeID
}

// restoreMountSources gives the container of a task that has ended empty files for its secrets and configs, which were
// removed at its end. Without them, the engine finds no file at all in the container.
func (a *Agent) restoreMountSources(ctx context.Context, taskID string) error {
	r := a.worker.runnerOf(taskID)
	if r == nil || a.cfg.Files == nil {
		return nil
	}
	_, st := r.current()
	if !cluster.Terminal(st.State) || st.ContainerStatus == nil {
		return nil
	}
	have, err := a.cfg.Engine.Inspect(ctx, st.ContainerStatus.ContainerID)
	if err != nil {
		return err
	}
	var sources []string
	for _, m := range have.Mounts {
		sources = append(sources, m.Source)
	}
	return a.cfg.Files.MakeEmpty(taskID, sources)
}

// isOneOff reports whether a task of this node is a one-off task.
func (w *worker) isOneOff(taskID string) bool {
	r := w.runnerOf(taskID)
	if r == nil {
		return false
	}
	t, _ := r.current()
	return t.OneOff != nil
}

// containerOf returns the container of a task of this node.
func (a *Agent) containerOf(taskID string) (string, error) {
	r := a.worker.runnerOf(taskID)
	if r == nil {
		return "", apierror.New(http.StatusNotFound,
			"task %s has not reached its node yet, or was removed there; see 'miniswarm service ps'", taskID)
	}
	_, st := r.current()
	if st.ContainerStatus == nil || st.ContainerStatus.ContainerID == "" {
		return "", apierror.New(http.StatusConflict,
			"task %s has no container: the task is %s; choose a running task", taskID, st.State)
	}
	return st.ContainerStatus.ContainerID, nil
}
