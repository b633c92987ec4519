package engineapi

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"regexp"
	"strings"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/admit"
	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/access/routes"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
)

// execCalls are the calls of "service exec" and "service run". The node puts in the task's container, checks whose a
// command is, and allows attach, resize and kill only for a one-off task.
var execCalls = regexp.MustCompile(`^(?:(?:GET|HEAD) (?:v[0-9.]+/)?(?:_ping|(?:containers|exec)/\w[\w.-]*/json)|` +
	`POST (?:v[0-9.]+/)?(?:containers/\w[\w.-]*/(?:exec|attach|resize|kill)|exec/\w+/(?:start|resize)))$`)

// admitExec refuses what a grant may not do in the container of a task.
func admitExec(snap *cluster.Snapshot, t *cluster.Task, r *http.Request) error {
	g, call := caller.Of(r.Context()).Grant, r.PathValue("rest")
	if g == nil {
		return nil
	}
	if !execCalls.MatchString(r.Method + " " + call) {
		return routes.Refusal(g, r)
	}
	if err := admit.Enter(snap, g, t); err != nil || !strings.HasSuffix(call, "/exec") {
		return err
	}
	var options container.ExecOptions
	if err := httpapi.ReadJSON(r, &options); err != nil {
		return err
	}
	if err := admit.Exec(g, options); err != nil {
		return err
	}
	body, err := json.Marshal(options) // the engine gets what was checked, and no field that only it knows
	r.Body, r.ContentLength, r.TransferEncoding = io.NopCloser(bytes.NewReader(body)), int64(len(body)), nil
	return err
}
