package engineapi

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/access/mask"
	"github.com/miniswarm/miniswarm/internal/access/routes"
	"github.com/miniswarm/miniswarm/internal/access/view"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// Deploy keys and read-only keys read the cluster through a view: a snapshot that is filtered by the key's permissions,
// which are called its grant.

// restricted reports whether a request has only the permissions of a grant, as those of deploy keys do.
func restricted(r *http.Request) bool { return caller.IsKey(r.Context()) }

// readsAllLogs reports whether the sender of a request may read logs whose stack is not known.
func readsAllLogs(r *http.Request) bool {
	g := caller.Of(r.Context()).Grant
	return g == nil || g.Logs
}

// managerFor returns this machine's manager. For a request with a grant it returns a read-only view, except on the
// routes that deploy.
func (f *forwarder) managerFor(r *http.Request) (Manager, error) {
	c, err := f.local.Control()
	g := caller.Of(r.Context()).Grant
	if err != nil || g == nil || routes.Of(r.Pattern) == routes.Deploy {
		return c, err
	}
	return viewControl{c, g, r, &f.views}, nil
}

// viewControl is the Manager of a grant's request that only reads.
type viewControl struct {
	Manager
	grant   *cluster.Grant
	request *http.Request
	views   *view.Cache
}

// Read implements Manager.
func (c viewControl) Read(ctx context.Context) (*cluster.Snapshot, error) {
	snap, err := c.Manager.Read(ctx)
	if err != nil {
		return nil, err
	}
	return c.view(snap), nil
}

// Stale implements Manager.
func (c viewControl) Stale() (*cluster.Snapshot, time.Duration, bool) {
	snap, age, known := c.Manager.Stale()
	return c.view(snap), age, known
}

// Update implements Manager.
func (c viewControl) Update(context.Context, func(*cluster.Snapshot) (*cluster.Txn, error)) (uint64, error) {
	return 0, routes.Refusal(c.grant, c.request)
}

// Decisions implements Manager. Their reasons quote the errors of tasks.
func (c viewControl) Decisions(taskID string) []orchestrator.Decision {
	all := slices.Clone(c.Manager.Decisions(taskID))
	for i := range all {
		all[i].Reason = mask.Quotes(all[i].Reason)
	}
	return all
}

func (c viewControl) view(snap *cluster.Snapshot) *cluster.Snapshot {
	others := c.grant.Read
	switch routes.Of(c.request.Pattern) {
	case routes.Logs:
		others = c.grant.Logs
	case routes.Explain:
		others = others || c.namesOwn(snap)
	}
	return c.views.Of(snap, c.grant, others)
}

// namesOwn reports whether the request asks for the explanation of a task or service in one of the grant's stacks.
func (c viewControl) namesOwn(snap *cluster.Snapshot) bool {
	ref := c.request.PathValue("id")
	if c.request.Pattern == string(api.ExplainTask) {
		t, err := objects.FindTask(snap, ref)
		return err == nil && view.Owns(c.grant, t)
	}
	s, err := objects.Find[*cluster.Service](snap, cluster.KindService, ref)
	return err == nil && view.Owns(c.grant, s)
}
