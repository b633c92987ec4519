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

// execCalls matches the Engine API calls of "service exec" and "service run". The node substitutes the task's
// container, checks that an exec instance belongs to it, and allows attach, resize and kill on the container itself
// only for a one-off task.
var execCalls = regexp.MustCompile(`^(?:(?:GET|HEAD) (?:v[0-9.]+/)?(?:_ping|(?:containers|exec)/\w[\w.-]*/json)|` +
	`POST (?:v[0-9.]+/)?(?:containers/\w[\w.-]*/(?:exec|attach|resize|kill)|exec/\w+/(?:start|resize|kill)))$`)

// admitExec refuses calls to a task's container that the permissions (the grant) of the caller's deploy key forbid.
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
	body, err := json.Marshal(options) // re-encoding drops unknown fields, which were not checked
	r.Body, r.ContentLength, r.TransferEncoding = io.NopCloser(bytes.NewReader(body)), int64(len(body)), nil
	return err
}
