package engineapi

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	timetypes "github.com/docker/docker/api/types/time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/localengine"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/rewrite"
)

// These endpoints create, remove and prune networks. One API covers two kinds: the cluster's networks, which the leader
// stores, and those of this node's Docker Engine. The local part of a cluster network is the engine network that
// implements it on this node; clients must not remove it.

// createAnyNetwork creates a network of the cluster or of the engine, depending on the request.
func (s *Server) createAnyNetwork(w http.ResponseWriter, r *http.Request) error {
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return err
	}
	var req network.CreateRequest
	if err := httpapi.ReadJSON(rewrite.WithBody(r, body), &req); err != nil {
		return err
	}
	_, notManager := s.cfg.Local.Control()
	switch {
	case notManager == nil && (req.Name == network.NetworkBridge || req.Name == network.NetworkHost):
		return specs.NetworkExists(req.Name) // the cluster has a predefined network of that name
	case localengine.IsBuiltinNetwork(req.Name):
		return apierror.PredefinedNetwork.Mark(
			apierror.New(http.StatusForbidden, "operation is not permitted on predefined %s network", req.Name))
	case req.Driver == specs.DriverOverlay && req.Scope == "local":
		return apierror.NetworkScope.Mark(
			apierror.New(http.StatusForbidden, "cannot downgrade network scope for %s networks", req.Driver))
	case req.Ingress && req.Driver != specs.DriverOverlay && req.Driver != "":
		return apierror.LocalIngress.Mark(
			apierror.New(http.StatusForbidden, "Ingress network can only be global scope network"))
	}
	if req.Driver == specs.DriverOverlay || req.Scope == specs.ScopeSwarm || req.Ingress {
		if notManager != nil {
			return apierror.New(http.StatusForbidden, "%v", notManager)
		}
		if req.EnableIPv4 != nil && !*req.EnableIPv4 {
			return httpapi.InvalidArgumentf("network %s: networks of the cluster always have IPv4; "+
				"leave out --ipv4=false", req.Name)
		}
		// Containers refer to the networks of the engine and of the cluster by name: the names must differ.
		if s.engine.HasNetwork(r.Context(), req.Name) {
			return specs.NetworkExists(req.Name)
		}
		s.forwarder.onLeader(createNetwork).ServeHTTP(w, rewrite.WithBody(r, body))
		return nil
	}
	if snap := s.snapshot(r.Context()); snap != nil && snap.NetworkNamed(req.Name) != nil {
		return specs.NetworkExists(req.Name)
	}
	response := httpapi.NewBufferedResponse()
	s.engine.ServeHTTP(response, rewrite.WithBody(r, body))
	// The engine leaves drivers with global scope to its own swarm, which it does not have.
	if notManager == nil && strings.Contains(response.Message(), "This node is not a swarm manager") {
		return apierror.NetworkDriver.Mark(
			httpapi.InvalidArgumentf("plugin %s of type NetworkDriver is not supported in swarm mode", req.Driver))
	}
	response.SendTo(w)
	return nil
}

func createNetwork(c Manager, w http.ResponseWriter, r *http.Request) error {
	var req network.CreateRequest
	if err := httpapi.ReadJSON(r, &req); err != nil {
		return err
	}
	spec := specs.Network(req)
	id := c.IDs().Next()
	_, err := c.Update(r.Context(), func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		if snap.NetworkNamed(spec.Name) != nil {
			return nil, specs.NetworkExists(spec.Name)
		}
		if err := specs.ValidateNetwork(snap, spec); err != nil {
			return nil, err
		}
		n := &cluster.Network{}
		n.ID, n.Spec = id, spec
		return &cluster.Txn{
			Time:    time.Now(),
			Guards:  []cluster.Guard{{Kind: cluster.KindNetwork, Index: snap.Modified(cluster.KindNetwork)}},
			Changes: []cluster.Change{cluster.CreateOf(n)},
		}, nil
	})
	if err != nil {
		return err
	}
	return reply(w, http.StatusCreated, network.CreateResponse{ID: id})
}

// removeAnyNetwork removes the network of the cluster that the request names or, if there is none, of the engine.
func (s *Server) removeAnyNetwork(w http.ResponseWriter, r *http.Request) error {
	ref := r.PathValue("id")
	if snap := s.snapshot(r.Context()); snap != nil && len(snap.Matches(cluster.KindNetwork, ref)) > 0 {
		s.forwarder.onLeader(removeNetwork).ServeHTTP(w, r)
		return nil
	}
	var n network.Inspect
	err := s.engine.Get(r.Context(), "/networks/"+url.PathEscape(ref), nil, &n)
	if name := n.Labels[localengine.LabelNetworkName]; err == nil && name != "" {
		if _, err := s.cfg.Local.Control(); err != nil {
			return err
		}
		return apierror.New(http.StatusForbidden,
			"network %s is this node's copy of the cluster network %[2]s and cannot be removed separately; "+
				"to remove the network from all nodes, run 'miniswarm network rm %[2]s'", ref, name)
	}
	return s.engine.Pass(w, r)
}

func removeNetwork(c Manager, w http.ResponseWriter, r *http.Request) error {
	txn := func(snap *cluster.Snapshot, n *cluster.Network) (*cluster.Txn, error) {
		if err := checkNetworkUnused(snap, n); err != nil {
			return nil, err
		}
		return &cluster.Txn{
			Time: time.Now(),
			// The transaction fails if a service starts to use the network in the meantime.
			Guards:  []cluster.Guard{{Kind: cluster.KindService, Index: snap.Modified(cluster.KindService)}},
			Changes: []cluster.Change{cluster.RemoveSeen(n)},
		}, nil
	}
	return changeObject(c, w, r, cluster.KindNetwork, http.StatusNoContent, txn)
}

// checkNetworkUnused refuses to remove a network that a service or task uses (swarm-semantics, 1.10).
func checkNetworkUnused(snap *cluster.Snapshot, n *cluster.Network) error {
	if n.Spec.Labels[specs.LabelPredefined] == "true" {
		return httpapi.FailedPreconditionf("network %s (%s) is a swarm predefined network and cannot be removed",
			n.Spec.Name, n.ID)
	}
	uses := func(nets []swarm.NetworkAttachmentConfig) bool {
		return slices.ContainsFunc(nets, func(a swarm.NetworkAttachmentConfig) bool { return a.Target == n.ID })
	}
	for svc := range snap.Services() {
		if n.Spec.Ingress && publishesOnIngress(svc) {
			return apierror.IngressInUse.Mark(
				httpapi.FailedPreconditionf("ingress network cannot be removed because service %s depends on it",
					svc.ID))
		}
		if uses(svc.Spec.TaskTemplate.Networks) {
			return apierror.NetworkUsedByService.Mark(
				httpapi.FailedPreconditionf("network %s is in use by service %s", n.ID, svc.ID), n.ID, svc.ID)
		}
	}
	if n.Spec.Ingress {
		return nil
	}
	for t := range snap.Tasks() {
		if t.Owner() != "" && snap.Service(t.Owner()) == nil {
			continue // about to be removed; in Swarm such a task can make "stack rm" fail
		}
		if t.Wanted() && !cluster.Terminal(t.Status.State) && uses(t.Spec.Networks) {
			return apierror.NetworkUsedByTask.Mark(
				httpapi.FailedPreconditionf("network %s is in use by task %s (%s)", n.ID, t.ID, taskOwner(snap, t)))
		}
	}
	return nil
}

// taskOwner names the service or the container that a task belongs to, and its node.
func taskOwner(snap *cluster.Snapshot, t *cluster.Task) string {
	node := snap.NodeName(t.NodeID)
	if !t.Attachment() {
		return fmt.Sprintf("of service %s on node %s", t.ServiceAnnotations.Name, node)
	}
	id := t.Spec.NetworkAttachmentSpec.ContainerID
	if c := t.Status.ContainerStatus; c != nil {
		id = cmp.Or(id, c.ContainerID)
	}
	if id == "" { // the address was allocated before the container was created
		return "a container on node " + node
	}
	return fmt.Sprintf("container %.12s on node %s", id, node)
}

func publishesOnIngress(svc *cluster.Service) bool {
	e := svc.Spec.EndpointSpec
	return cluster.HasDomain(svc.Spec.Labels) || e != nil &&
		slices.ContainsFunc(e.Ports,
			func(p swarm.PortConfig) bool { return p.PublishMode != swarm.PortConfigPublishModeHost })
}

// pruneNetworks removes the unused networks of the cluster and of the engine. The engine's own prune would also remove
// the local parts of cluster networks.
func (s *Server) pruneNetworks(w http.ResponseWriter, r *http.Request) error {
	args, err := readFilters(r, "label", "label!", "until")
	if err != nil {
		return err
	}
	until, err := readUntil(args, time.Now())
	if err != nil {
		return err
	}
	matches := func(created time.Time, labels map[string]string) bool {
		return (until.IsZero() || !created.After(until)) &&
			args.MatchKVList("label", labels) &&
			!(args.Contains("label!") && args.MatchKVList("label!", labels))
	}
	report := network.PruneReport{}
	if snap := s.snapshot(r.Context()); snap != nil {
		for n := range snap.Networks() {
			if !n.Spec.Ingress && n.Spec.Labels[specs.LabelPredefined] != "true" &&
				matches(n.CreatedAt, n.Spec.Labels) &&
				checkNetworkUnused(snap, n) == nil &&
				s.deleteOnLeader(r, "/networks/"+n.ID) == http.StatusNoContent {
				report.NetworksDeleted = append(report.NetworksDeleted, n.Spec.Name)
			}
		}
	}
	var local []network.Inspect
	if err := s.engine.Get(r.Context(), "/networks", nil, &local); err != nil {
		return err
	}
	for _, n := range local {
		if localengine.IsBuiltinNetwork(n.Name) || n.Scope == specs.ScopeSwarm || n.ConfigOnly ||
			n.Labels[localengine.LabelNetworkID] != "" ||
			!matches(n.Created, n.Labels) {
			continue
		}
		resp, err := s.engine.Open(r.Context(), http.MethodDelete, "/networks/"+url.PathEscape(n.ID), nil, nil)
		if err != nil {
			return err
		}
		resp.Body.Close()
		if resp.StatusCode == http.StatusNoContent { // otherwise the network has containers
			report.NetworksDeleted = append(report.NetworksDeleted, n.Name)
		}
	}
	return reply(w, http.StatusOK, report)
}

// readUntil reads the until filter of a prune.
func readUntil(args filters.Args, now time.Time) (time.Time, error) {
	values := args.Get("until")
	switch {
	case len(values) == 0:
		return time.Time{}, nil
	case len(values) > 1:
		return time.Time{}, apierror.BadRequest("more than one until filter specified")
	}
	stamp, err := timetypes.GetTimestamp(values[0], now)
	if err != nil {
		return time.Time{}, apierror.BadRequest("%v", err)
	}
	sec, nano, err := timetypes.ParseTimestamps(stamp, 0)
	if err != nil {
		return time.Time{}, apierror.BadRequest("%v", err)
	}
	return time.Unix(sec, nano), nil
}

// deleteOnLeader sends a DELETE request to the leader as part of the request r, and returns the status.
func (s *Server) deleteOnLeader(r *http.Request, path string) int {
	req, err := http.NewRequestWithContext(r.Context(), http.MethodDelete, path, nil)
	if err != nil {
		return http.StatusInternalServerError
	}
	w := httpapi.NewBufferedResponse()
	s.Cluster().ServeHTTP(w, req)
	return w.Status
}
