package engineapi

import (
	"context"
	"errors"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/admit"
	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/access/routes"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/image/storedimages"
	"github.com/miniswarm/miniswarm/internal/stack/takeover"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/imagecheck"
)

// This file passes the requests of a takeover from Docker Compose on to the nodes. See package takeover.

const (
	// composeTimeout limits the wait for the nodes. A deployed stack has passed the check before, and waits less.
	composeTimeout, composeRecheckTimeout = 5 * time.Second, time.Second
	// returnTimeout includes the removal of the bridges.
	returnTimeout = 12 * time.Second
	// composeQueries is how many nodes are asked at a time.
	composeQueries = 64
)

func findCompose(c Manager, w http.ResponseWriter, r *http.Request, q api.ComposeQuery) error {
	snap, err := readForStack(c, r)
	if err == nil && q.TakeOver {
		err = checkTakeOver(snap, r)
	}
	if err != nil {
		return err
	}
	stack, limit := r.PathValue("id"), composeTimeout
	if !q.TakeOver && len(serviceNamesOf(snap, stack)) > 0 {
		limit = composeRecheckTimeout
	} else if q.TakeOver && q.Details {
		limit += takeover.DiffTimeout
	}
	ctx, cancel := context.WithTimeout(r.Context(), limit)
	defer cancel()
	var response api.ComposeResponse
	query := func(string) any { return q }
	for _, result := range askComposeHosts[api.ComposeProject](ctx, c, snap, takeover.PathFind, query) {
		n := result.node
		if result.err != nil && nodeStatus(result.err) != http.StatusNotFound {
			response.Unreachable = append(response.Unreachable, snap.NodeName(n.ID))
		}
		for _, p := range result.items {
			list := &response.Projects
			if p.IsOtherWriter {
				list = &response.OtherWriters
			}
			if g := caller.Of(ctx).Grant; g != nil {
				p = visibleToKey(p, stack, func(volume string) bool {
					_, isReported := n.Volume(volume) // any other name counts as free for the key
					return isReported && admit.HasVolume(snap, g, volume)
				})
			}
			p.NodeID, p.Node, p.IsActive = n.ID, snap.NodeName(n.ID), n.Spec.Availability == swarm.NodeAvailabilityActive
			if len(p.Containers)+len(p.Networks) > 0 {
				*list = append(*list, p)
			}
		}
	}
	for n := range snap.Nodes() {
		if !canFindCompose(n) {
			response.Skipped = append(response.Skipped, snap.NodeName(n.ID))
		}
	}
	slices.Sort(response.Unreachable)
	return reply(w, http.StatusOK, response)
}

// readForStack refuses a deploy key of another stack than the one in the path.
func readForStack(c Manager, r *http.Request) (*cluster.Snapshot, error) {
	if g := caller.Of(r.Context()).Grant; g != nil && !slices.Contains(g.Stacks, r.PathValue("id")) {
		return nil, routes.Refusal(g, r)
	}
	return c.Read(r.Context())
}

func checkTakeOver(snap *cluster.Snapshot, r *http.Request) error {
	if restricted(r) {
		return apierror.NotGranted.Mark(apierror.New(http.StatusForbidden,
			"deploy keys cannot use --take-over; ask an administrator to run this deployment"))
	}
	for n := range snap.Nodes() {
		if n.TooOld() { // it may run the project, and cannot be asked
			return apierror.Conflict("miniswarm on %s is too old for --take-over; upgrade it first", n.Name())
		}
	}
	return nil
}

// visibleToKey returns what a deploy key needs to detect a conflict. Of a project with another name than its stack,
// that is only who uses the key's own volumes.
func visibleToKey(p api.ComposeProject, stack string, owns func(volume string) bool) (visible api.ComposeProject) {
	if p.RestoredBy == stack {
		visible.RestoredBy = stack
	}
	hasOwnName := p.Name == stack && !p.IsOtherWriter // which would confirm a path in the query
	isOwn := hasOwnName || p.RestoredBy == stack
	if isOwn {
		visible.Name = p.Name
		for _, n := range p.Networks {
			visible.Networks = append(visible.Networks, api.ComposeNetwork{ID: n.ID, Name: n.Name, Device: n.Device})
		}
	}
	for _, c := range p.Containers {
		shown := api.ComposeContainer{Service: c.Service, Running: c.Running, StartsAtBoot: c.StartsAtBoot, OneOff: c.OneOff}
		for _, m := range c.Mounts {
			switch {
			case m.Anonymous && isOwn:
				m.Source = "(anonymous)" // the name would let the key mount it
			case m.Anonymous, path.IsAbs(m.Source), !owns(m.Source):
				continue
			}
			shown.Mounts = append(shown.Mounts, m)
		}
		if isOwn {
			shown.Ports = c.Ports
		}
		if isOwn || len(shown.Mounts) > 0 {
			shown.Image = takeover.Program(c.Image)
			visible.Containers = append(visible.Containers, shown)
		}
	}
	return visible
}

func takeOver(c Manager, w http.ResponseWriter, r *http.Request, req api.TakeOverRequest) error {
	ctx, stack := r.Context(), r.PathValue("id")
	snap, err := c.Read(ctx)
	if err != nil {
		return err
	}
	var pulls []imagecheck.Pull
	for _, p := range req.Pulls {
		if stored, name := storedimages.Find(snap, p.Image); stored != nil {
			p.Image = cluster.KeptRef(name, stored.ID)
		}
		for _, id := range p.NodeIDs {
			pulls = append(pulls, imagecheck.Pull{
				NodeID: id, NodeName: snap.NodeName(id), Service: p.Service,
				Image:     volumecopy.Image{Name: p.Image, Auth: p.Auth},
				Essential: id == req.NodeID || !slices.Contains(p.NodeIDs, req.NodeID),
			})
		}
	}
	if missing := imagecheck.PullAll(ctx, c.Dial, pulls).Missing; len(missing) > 0 {
		return apierror.Conflict("nothing was stopped, because %s", strings.Join(missing, "; "))
	}
	if snap, err = c.Read(ctx); err != nil { // the pulls may have taken minutes
		return err
	}
	req.Pulls, req.Stack = nil, stack
	// A service that was removed since an earlier takeover may still have the newest data.
	earlier := returnRequest(snap, stack, req.NodeID)
	if _, err = nodecall.Ask[any](ctx, c.Dial, req.NodeID, http.MethodPost, takeover.PathReturn, earlier); err == nil {
		_, err = nodecall.Ask[any](ctx, c.Dial, req.NodeID, http.MethodPost, takeover.PathStop, req)
	}
	if err != nil {
		return nodeFailure(snap, req.NodeID, err)
	}
	awaitFreeSubnets(ctx, c, req)
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// returnVolumes skips unreachable nodes. Compose cannot start there until the request is repeated.
func returnVolumes(c Manager, w http.ResponseWriter, r *http.Request) error {
	snap, err := readForStack(c, r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), returnTimeout)
	defer cancel()
	req := func(node string) any { return returnRequest(snap, r.PathValue("id"), node) }
	returned := []string{}
	for _, result := range askComposeHosts[string](ctx, c, snap, takeover.PathReturn, req) {
		if nodeStatus(result.err) == http.StatusConflict {
			return nodeFailure(snap, result.node.ID, result.err)
		}
		returned = append(returned, result.items...)
	}
	return reply(w, http.StatusOK, returned)
}

func returnRequest(snap *cluster.Snapshot, stack, node string) takeover.ReturnRequest {
	req := takeover.ReturnRequest{Stack: stack, Remaining: serviceNamesOf(snap, stack), Moved: map[string]string{}}
	for v := range snap.Volumes() {
		if now := v.Follow(node); now != node {
			req.Moved[v.Name] = snap.NodeName(now)
		}
	}
	for n := range snap.Networks() {
		req.NetworkIDs = append(req.NetworkIDs, n.ID)
	}
	return req
}

type composeResult[T any] struct {
	node  *cluster.Node
	items []T
	err   error
}

// askComposeHosts sends a request to all nodes that are up and new enough.
func askComposeHosts[T any](
	ctx context.Context, c Manager, snap *cluster.Snapshot, route string, requestFor func(nodeID string) any,
) (all []*composeResult[T]) {
	var g errgroup.Group
	g.SetLimit(composeQueries)
	for n := range snap.Nodes() {
		if !canFindCompose(n) {
			continue
		}
		result := &composeResult[T]{node: n}
		all = append(all, result)
		g.Go(func() error {
			result.items, result.err = nodecall.Ask[[]T](ctx, c.Dial, n.ID, http.MethodPost, route, requestFor(n.ID))
			return nil
		})
	}
	_ = g.Wait() // no function returns an error
	return all
}

func canFindCompose(n *cluster.Node) bool {
	return n.Status.State == swarm.NodeStateReady && !n.EngineGone() && !n.TooOld()
}

// nodeStatus returns the status of a node's refusal, and 0 for other errors.
func nodeStatus(err error) int {
	if refusal, ok := errors.AsType[*nodecall.StatusError](err); ok {
		return refusal.Code
	}
	return 0
}

func nodeFailure(snap *cluster.Snapshot, node string, err error) error {
	if refusal, ok := errors.AsType[*nodecall.StatusError](err); ok {
		err = errors.New(refusal.Reason)
	}
	return apierror.Conflict("node %s: %v", snap.NodeName(node), err)
}

func serviceNamesOf(snap *cluster.Snapshot, stack string) (names []string) {
	for s := range snap.Services() {
		if admit.StackOf(s) == stack {
			names = append(names, s.Spec.Name)
		}
	}
	return names
}
