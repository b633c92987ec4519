package engineapi

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/network/dualstack"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/apiversion"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/localengine"
)

// These endpoints list and inspect networks, merging the cluster's with those of this node's Docker Engine. A (local)
// part is the engine network that implements a cluster network on this node; clients see the cluster network in its
// place. A restricted request, made with a deploy key or read-only key, sees none of the engine's own networks.

// clientNetwork returns a network of the cluster as clients see it.
func clientNetwork(n *cluster.Network) network.Inspect {
	out := network.Inspect{
		Name:       n.Spec.Name,
		ID:         n.ID,
		Created:    n.CreatedAt,
		Scope:      specs.ScopeSwarm,
		Driver:     networkDriver(n),
		EnableIPv4: true,
		EnableIPv6: n.Spec.IPv6Enabled,
		IPAM:       network.IPAM{Driver: "default", Config: []network.IPAMConfig{}},
		Internal:   n.Spec.Internal,
		Attachable: n.Spec.Attachable,
		Ingress:    n.Spec.Ingress,
		Containers: map[string]network.EndpointResource{},
		Options:    n.DriverState.Options,
		Labels:     n.Spec.Labels,
	}
	if out.Labels == nil {
		out.Labels = map[string]string{}
	}
	if d := n.Spec.DriverConfiguration; out.Options == nil && d != nil {
		out.Options = d.Options
	}
	if n.Spec.ConfigFrom != nil {
		out.ConfigFrom = *n.Spec.ConfigFrom
	}
	ipam := n.IPAMOptions
	if ipam == nil { // nothing is allocated yet
		ipam = n.Spec.IPAMOptions
	}
	if ipam != nil {
		if ipam.Driver.Name != "" {
			out.IPAM.Driver = ipam.Driver.Name
		}
		out.IPAM.Options = ipam.Driver.Options
		for _, cfg := range ipam.Configs {
			out.IPAM.Config = append(out.IPAM.Config,
				network.IPAMConfig{Subnet: cfg.Subnet, IPRange: cfg.Range, Gateway: cfg.Gateway})
		}
	}
	if s := dualstack.Of(&n.Network); n.Spec.IPv6Enabled && s.V6.IsValid() && len(out.IPAM.Config) == 1 {
		out.IPAM.Config = append(out.IPAM.Config, network.IPAMConfig{Subnet: s.V6.String()})
	}
	return out
}

func networkDriver(n *cluster.Network) string {
	if n.DriverState.Name != "" {
		return n.DriverState.Name
	}
	if d := n.Spec.DriverConfiguration; d != nil && d.Name != "" {
		return d.Name
	}
	return specs.DriverOverlay
}

// snapshot returns the state of the cluster, or nil if this node cannot read it.
func (s *Server) snapshot(ctx context.Context) *cluster.Snapshot {
	c, err := s.cfg.Local.Control()
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, mergeTimeout)
	defer cancel()
	snap, err := c.Read(ctx)
	if err != nil {
		s.cfg.Logger.Debug("cluster state is unavailable", "err", err)
		return nil
	}
	if g := caller.Of(ctx).Grant; g != nil {
		return s.forwarder.views.Of(snap, g, g.Read)
	}
	return snap
}

// listNetworks lists the networks of the cluster and of the engine.
func (s *Server) listNetworks(w http.ResponseWriter, r *http.Request) error {
	args, err := readFilters(r, "driver", "id", "name", "label", "scope", "type", "dangling")
	if err != nil {
		return err
	}
	ours, used, err := s.clusterNetworks(r)
	if err != nil {
		return err
	}
	out := []any{}
	for _, n := range ours {
		matches, err := matchesNetwork(args, n, used[n.ID])
		if err != nil {
			return err
		}
		if matches {
			out = append(out, n)
		}
	}
	if restricted(r) {
		return reply(w, http.StatusOK, out)
	}
	var local []json.RawMessage
	ctx, cancel := context.WithTimeout(r.Context(), localengine.ShortTimeout)
	defer cancel()
	err = s.engine.Get(ctx, apiversion.Path(r, "/networks"), r.URL.Query(), &local)
	if err != nil && (ours == nil || !localengine.IsUnreachable(err)) {
		return err // without the engine, the cluster's networks are still listed
	}
	for _, raw := range local {
		var n struct{ Labels map[string]string }
		if err := json.Unmarshal(raw, &n); err != nil {
			return localengine.UnreadableResponse(err)
		}
		if _, isPart := n.Labels[localengine.LabelNetworkID]; !isPart {
			out = append(out, raw)
		}
	}
	return reply(w, http.StatusOK, out)
}

// clusterNetworks returns the networks of the cluster, and the ids of those that are in use. A worker knows only the
// networks that its containers use.
func (s *Server) clusterNetworks(r *http.Request) (nets []network.Inspect, used map[string]bool, err error) {
	if snap := s.snapshot(r.Context()); snap != nil {
		nets = []network.Inspect{}
		for n := range snap.Networks() {
			if n.Spec.Labels[specs.LabelPredefined] != "true" {
				nets = append(nets, clientNetwork(n))
			}
		}
		return nets, networksInUse(snap), nil
	}
	parts, err := s.engine.LocalParts(r.Context())
	if err != nil && !localengine.IsUnreachable(err) {
		return nil, nil, err
	}
	used = map[string]bool{}
	for _, n := range parts {
		used[n.ID] = true
		nets = append(nets, n)
	}
	return nets, used, nil
}

// networksInUse returns the ids of the networks that services or tasks use.
func networksInUse(snap *cluster.Snapshot) map[string]bool {
	used := map[string]bool{}
	for svc := range snap.Services() {
		for _, a := range svc.Spec.TaskTemplate.Networks {
			used[a.Target] = true
		}
	}
	for t := range snap.Tasks() {
		for _, a := range t.NetworksAttachments {
			used[a.Network.ID] = true
		}
	}
	for n := range snap.Networks() {
		if n.Spec.Ingress {
			used[n.ID] = true
		}
	}
	return used
}

// matchesNetwork reports whether a network of the cluster passes the filters. Errors about invalid filters have
// Docker's texts.
func matchesNetwork(args filters.Args, n network.Inspect, used bool) (bool, error) {
	for _, kind := range args.Get("type") {
		if kind != "custom" && kind != "builtin" {
			return false, apierror.BadTypeFilter.Mark(
				apierror.New(http.StatusInternalServerError, "invalid filter: 'type'='%s'", kind))
		}
	}
	switch values := args.Get("dangling"); {
	case len(values) > 1:
		return false, apierror.BadRequest(`got more than one value for filter key "dangling"`)
	case len(values) == 1:
		dangling, valid := map[string]bool{"1": true, "true": true, "0": false, "false": false}[values[0]]
		if !valid {
			return false, apierror.BadRequest(
				`invalid value for filter 'dangling', must be "true" (or "1"), or "false" (or "0")`)
		}
		if dangling == used {
			return false, nil
		}
	}
	return (!args.Contains("type") || args.ExactMatch("type", "custom")) &&
		args.ExactMatch("driver", n.Driver) &&
		args.ExactMatch("scope", n.Scope) &&
		args.Match("name", n.Name) &&
		args.Match("id", n.ID) &&
		args.MatchKVList("label", n.Labels), nil
}

// inspectNetwork shows a network of the cluster or, if the cluster has none of that name, of the engine.
func (s *Server) inspectNetwork(w http.ResponseWriter, r *http.Request) error {
	verbose, err := httpapi.Bool(r, "verbose")
	if err != nil {
		return err
	}
	ref, scope := r.PathValue("id"), r.URL.Query().Get("scope")
	if scope == "" || scope == specs.ScopeSwarm {
		n, err := s.findClusterNetwork(r.Context(), ref, scope, verbose)
		switch {
		case err != nil:
			return err
		case n != nil:
			return reply(w, http.StatusOK, n)
		}
	}
	if scope == specs.ScopeSwarm || restricted(r) {
		return networkNotFound(ref)
	}
	return s.engine.Pass(w, r)
}

func networkNotFound(ref string) error {
	return apierror.New(http.StatusNotFound, "network %s not found", ref)
}

// findClusterNetwork returns the network of the cluster that ref names, with the containers that this node has on it.
// It returns nil if there is none.
func (s *Server) findClusterNetwork(ctx context.Context, ref, scope string, verbose bool) (*network.Inspect, error) {
	snap := s.snapshot(ctx)
	if snap == nil {
		parts, err := s.engine.LocalParts(ctx)
		if err != nil && !localengine.IsUnreachable(err) {
			return nil, err
		}
		for i := range parts {
			if localengine.MatchesNetworkID(ref, parts[i].ID) || parts[i].Name == ref {
				s.addContainers(ctx, &parts[i])
				return &parts[i], nil
			}
		}
		return nil, nil
	}
	if specs.IsPredefined(ref) {
		if scope != specs.ScopeSwarm {
			return nil, nil // the engine's own network
		}
		// A service may use this network, even if the cluster does not have the object yet: see specs.Resolve.
		n := clientNetwork(specs.PredefinedNetwork(ref))
		n.ID = ref
		return &n, nil
	}
	found := snap.Matches(cluster.KindNetwork, ref)
	switch len(found) {
	case 0:
		return nil, nil
	case 1:
	default:
		return nil, apierror.Ambiguous.Mark(
			apierror.BadRequest("network %s is ambiguous (%d matches found)", ref, len(found)))
	}
	n := clientNetwork(found[0].(*cluster.Network))
	s.addContainers(ctx, &n)
	addPeers(snap, &n)
	if verbose {
		addServices(snap, &n)
	}
	return &n, nil
}

// addContainers adds the containers that this node's engine has on the network. Errors of the engine are ignored.
func (s *Server) addContainers(ctx context.Context, n *network.Inspect) {
	parts, err := s.engine.Networks(ctx, "label", localengine.LabelNetworkID+"="+n.ID)
	if err != nil {
		return
	}
	for _, part := range parts {
		var full network.Inspect
		if err := s.engine.Get(ctx, "/networks/"+url.PathEscape(part.ID), nil, &full); err == nil &&
			full.Containers != nil {
			if n.Containers == nil {
				n.Containers = map[string]network.EndpointResource{}
			}
			maps.Copy(n.Containers, full.Containers)
		}
	}
}

// addPeers adds the nodes that use the network.
func addPeers(snap *cluster.Snapshot, n *network.Inspect) {
	for node := range snap.Nodes() {
		if _, ok := node.Attachments[n.ID]; ok {
			n.Peers = append(n.Peers, network.PeerInfo{Name: node.ID, IP: cmp.Or(node.DataAddr, node.Status.Addr)})
		}
	}
}

// addServices adds the services on the network with their tasks.
func addServices(snap *cluster.Snapshot, n *network.Inspect) {
	n.Services = map[string]network.ServiceInfo{}
	for svc := range snap.Services() {
		info := network.ServiceInfo{Ports: []string{}, Tasks: []network.Task{}}
		uses := false
		for _, vip := range svc.Endpoint.VirtualIPs {
			if vip.NetworkID == n.ID {
				info.VIP, uses = withoutPrefixLength(vip.Addr), true
			}
		}
		for t := range snap.TasksOfService(svc.ID) {
			if !t.Running() {
				continue
			}
			for _, a := range t.NetworksAttachments {
				if a.Network.ID != n.ID || len(a.Addresses) == 0 {
					continue
				}
				uses = true
				task := network.Task{
					Name:       t.FullName(),
					EndpointID: "",
					EndpointIP: withoutPrefixLength(a.Addresses[0]),
				}
				if host := snap.Node(t.NodeID); host != nil {
					task.Info = map[string]string{"Host IP": cmp.Or(host.DataAddr, host.Status.Addr)}
				}
				info.Tasks = append(info.Tasks, task)
			}
		}
		if uses {
			n.Services[svc.Spec.Name] = info
		}
	}
}

// withoutPrefixLength returns the address of "10.0.1.3/24".
func withoutPrefixLength(cidr string) string {
	addr, _, _ := strings.Cut(cidr, "/")
	return addr
}
