package engineapi

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/base/openfiles"
	"github.com/miniswarm/miniswarm/internal/network/hostrange"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/scheduler"
)

// storedClientNode returns what clients see of a stored node.
func storedClientNode(n *cluster.Node) swarm.Node {
	out := n.Node
	out.Status.State = n.State()
	out.Description = cluster.WithRestarting(openfiles.With(out.Description, 0), false)
	out.Description = cluster.WithWireGuard(hostrange.With(out.Description, nil), cluster.WireGuard{})
	out.Description = bindsource.With(out.Description, "")
	out.Description = cluster.WithFeatureLevel(cluster.WithVolumes(out.Description, nil), cluster.BaseFeatureLevel)
	if out.Spec.Labels == nil {
		out.Spec.Labels = map[string]string{}
	}
	return out
}

// clientNode returns a node as clients see it. A manager's status comes from the raft group.
func clientNode(c Manager, n *cluster.Node) swarm.Node {
	out := storedClientNode(n)
	if n.RaftID == 0 {
		return out
	}
	_, leader, _ := c.Leader()
	for _, m := range c.Members() {
		if m.NodeID == n.ID {
			out.ManagerStatus = &swarm.ManagerStatus{
				Leader:       n.ID == leader,
				Reachability: c.Reachability(n.ID),
				Addr:         m.Addr,
			}
		}
	}
	return out
}

func listNodes(c Manager, w http.ResponseWriter, r *http.Request) error {
	args, err := readFilters(r, "name", "id", "label", "node.label", "role", "membership")
	if err != nil {
		return err
	}
	for _, role := range args.Get("role") {
		if role != "" && !strings.EqualFold(role, string(swarm.NodeRoleWorker)) &&
			!strings.EqualFold(role, string(swarm.NodeRoleManager)) {
			return apierror.BadRoleFilter.Mark(
				apierror.New(http.StatusInternalServerError, "Invalid role filter: '%s'", role))
		}
	}
	for _, m := range args.Get("membership") {
		if m != "" && !strings.EqualFold(m, "accepted") && !strings.EqualFold(m, "pending") {
			return apierror.BadMembershipFilter.Mark(
				apierror.New(http.StatusInternalServerError, "Invalid membership filter: '%s'", m))
		}
	}
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	out := []swarm.Node{}
	for n := range snap.Nodes() {
		if matchesNode(args, n) {
			out = append(out, clientNode(c, n))
		}
	}
	return reply(w, http.StatusOK, out)
}

// listResources responds with what is reserved and free on each node.
func listResources(c Manager, w http.ResponseWriter, r *http.Request) error {
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	return reply(w, http.StatusOK, scheduler.Usage(snap))
}

func matchesNode(args filters.Args, n *cluster.Node) bool {
	return matchesPrefix(args, "name", n.Description.Hostname) &&
		matchesPrefix(args, "id", n.ID) &&
		matchesLabels(args, "label", n.Description.Engine.Labels) &&
		matchesLabels(args, "node.label", n.Spec.Labels) &&
		matchesWord(args, "role", string(n.Role)) &&
		matchesWord(args, "membership", "accepted")
}

func inspectNode(c Manager, w http.ResponseWriter, r *http.Request) error {
	_, n, err := readObject[*cluster.Node](r.Context(), c, cluster.KindNode, r.PathValue("id"))
	if err != nil {
		return err
	}
	return reply(w, http.StatusOK, clientNode(c, n))
}

func (s *Server) updateNode(c Manager, w http.ResponseWriter, r *http.Request, spec swarm.NodeSpec) error {
	version, err := httpapi.Version(r, "node")
	if err != nil {
		return err
	}
	if err := validateNode(spec); err != nil {
		return err
	}
	change := func(snap *cluster.Snapshot, n *cluster.Node) (*cluster.Txn, error) {
		if !s.nodeVersions.current(n, version) {
			return nil, httpapi.ErrOutOfSequence
		}
		next := *n
		next.Spec = spec
		txn := &cluster.Txn{Time: time.Now(), Changes: []cluster.Change{cluster.UpdateOf(&next)}}
		if spec.Role == swarm.NodeRoleWorker && n.Spec.Role == swarm.NodeRoleManager {
			if err := checkDemotion(r.Context(), c, snap, n); err != nil {
				return nil, err
			}
			// The check must hold when this is committed: two concurrent demotions may be one too many.
			txn.Guards = []cluster.Guard{{Kind: cluster.KindNode, Index: snap.Modified(cluster.KindNode)}}
		}
		if spec.Role == swarm.NodeRoleManager && n.Spec.Role != swarm.NodeRoleManager {
			if err := snap.CheckManager(n, n.FeatureLevel()); err != nil {
				return nil, err
			}
			txn.Guards = []cluster.Guard{{Kind: cluster.KindCluster, Index: snap.Index()}}
		}
		return txn, nil
	}
	return retryDemotion(r.Context(), func() error {
		return changeObject(c, w, r, cluster.KindNode, http.StatusOK, change)
	})
}

func validateNode(spec swarm.NodeSpec) error {
	switch spec.Availability {
	case swarm.NodeAvailabilityActive, swarm.NodeAvailabilityPause, swarm.NodeAvailabilityDrain:
	default:
		return apierror.BadAvailability.Mark(
			apierror.BadRequest("invalid Availability: %q", spec.Availability))
	}
	switch spec.Role {
	case swarm.NodeRoleWorker, swarm.NodeRoleManager:
	default:
		return apierror.BadRole.Mark(apierror.BadRequest("invalid Role: %q", spec.Role))
	}
	if err := settings.Validate(settings.Node, spec.Labels); err != nil {
		return apierror.InvalidSetting.Mark(apierror.BadRequest("%v", err))
	}
	return nil
}

func removeNode(c Manager, w http.ResponseWriter, r *http.Request) error {
	force := httpapi.Flag(r, "force")
	now := time.Now()
	_, err := c.Update(r.Context(), func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		n, err := objects.FindDeadNode(snap, r.PathValue("id"))
		if err != nil {
			return nil, err
		}
		if err := checkRemoval(c, n, force); err != nil {
			return nil, err
		}
		return removeNodeTxn(snap, n, now), nil
	})
	if err == nil {
		w.WriteHeader(http.StatusOK)
	}
	return err
}

// checkRemoval refuses to remove a manager, and without force a node that is ready.
func checkRemoval(c Manager, n *cluster.Node, force bool) error {
	if n.Spec.Role == swarm.NodeRoleManager && isMember(c, n.ID) {
		return apierror.NodeIsManager.Mark(
			httpapi.FailedPreconditionf("node %s is a cluster manager and is a member of "+
				"the raft cluster. It must be demoted to worker before removal", n.ID))
	}
	if !force && n.Status.State == swarm.NodeStateReady {
		return apierror.NodeNotDown.Mark(httpapi.FailedPreconditionf("node %s is not down and can't be removed", n.ID))
	}
	return nil
}

// isMember reports whether a node is a member of the raft group.
func isMember(c Manager, nodeID string) bool {
	return slices.ContainsFunc(c.Members(), func(m protocol.Member) bool { return m.NodeID == nodeID })
}

// minRemovedNodes is how many removed nodes stay refused although their certificates should have expired. A certificate
// from a clock that was ahead expires later than that.
const minRemovedNodes = 1000

// removeNodeTxn returns the transaction that removes a node. The node's certificate is refused from now on.
func removeNodeTxn(snap *cluster.Snapshot, n *cluster.Node, now time.Time) *cluster.Txn {
	txn := &cluster.Txn{Time: now}
	if cl := snap.Cluster(); cl != nil {
		next := *cl
		next.Removed = make(map[string]time.Time, len(cl.Removed)+1)
		latestFirst := func(a, b string) int { return cl.Removed[b].Compare(cl.Removed[a]) }
		for i, id := range slices.SortedFunc(maps.Keys(cl.Removed), latestFirst) {
			// The clock may be ahead now, so an entry goes only if it had already expired when this node joined.
			if until := cl.Removed[id]; i < minRemovedNodes || until.After(now) || until.After(n.CreatedAt) {
				next.Removed[id] = until
			}
		}
		next.Removed[n.ID] = now.Add(identity.RemovedFor(cl.Spec.CAConfig.NodeCertExpiry))
		txn.Changes = append(txn.Changes, cluster.UpdateOf(&next))
	}
	txn.Changes = append(txn.Changes, simulate.NodeRemoval(snap, n, now)...)
	return txn
}
