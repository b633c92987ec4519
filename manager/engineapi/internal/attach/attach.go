// Package attach connects standalone containers ("docker run --network") to the networks of the cluster.
//
// The engine must not choose such a container's address, because it does not know which addresses other nodes use. So
// the managers allocate one (swarm-semantics, 5.6), and [Proxy] rewrites the request to name that address and the
// network's local part: the engine network that implements it on this node. The rest of the request is unchanged.
package attach

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/localengine"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/rewrite"
)

// Node is this machine as a member of a cluster.
type Node interface {
	// Info returns the state of the node's membership.
	Info() swarm.Info
	// Attach allocates an address and creates the local part. Status 404 means that the cluster has no such network.
	Attach(ctx context.Context, req protocol.AttachRequest) (*Attachment, error)
	// SettleAttachments waits briefly until the managers have released the addresses of detached containers.
	SettleAttachments(ctx context.Context)
}

// Attachment is the address of a container on a cluster network.
type Attachment struct {
	Network  string // the name of the local part
	Address  netip.Addr
	Resolver netip.Addr // the network's DNS server; invalid if it has none
	Address6 netip.Addr // invalid without IPv6
	Done     func()     // must be called once the engine has created or refused the container
}

// Proxy serves the Engine API endpoints that add containers to networks or remove them.
type Proxy struct {
	node        Node
	engine      *localengine.Engine
	resolvConfs resolvConfs
}

// NewProxy returns a Proxy that writes resolv.conf files to resolvConfDir. If that is empty, it writes none.
func NewProxy(node Node, engine *localengine.Engine, resolvConfDir string) *Proxy {
	return &Proxy{node: node, engine: engine, resolvConfs: resolvConfs{dir: resolvConfDir, engine: engine}}
}

// handler is an endpoint that returns its error instead of writing it.
type handler = func(http.ResponseWriter, *http.Request) error

// Create attaches a new container to the cluster networks that the request names.
func (p *Proxy) Create(w http.ResponseWriter, r *http.Request) error {
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return err
	}
	c, err := readContainer(body)
	if err != nil { // the engine responds with the error
		return p.engine.Pass(w, rewrite.WithBody(r, body))
	}
	var attached []*Attachment
	defer func() {
		for _, at := range attached {
			at.Done()
		}
	}()
	for _, ref := range c.networks() {
		at, err := p.attach(r.Context(), ref, protocol.AttachRequest{
			Names: c.names(r.URL.Query().Get("name"), ref), Address: requestedAddress(c.endpoint(ref)),
		})
		if err != nil {
			return err
		}
		if at != nil {
			attached = append(attached, at)
			if err := checkAddress6(c.endpoint(ref), at); err != nil {
				return err
			}
			c.replaceNetwork(ref, at)
		}
	}
	if len(attached) > 0 {
		if err := p.resolvConfs.mount(r.Context(), c, attached); err != nil {
			return err
		}
		if body, err = c.encode(); err != nil {
			return fmt.Errorf("cannot create a container on a cluster network: %w; "+
				"this is a bug in miniswarm, please report it", err)
		}
		var end context.CancelFunc
		r, end = ignoreClientCancel(r)
		defer end()
	}
	return p.engine.Pass(w, rewrite.WithBody(r, body))
}

// ignoreClientCancel returns a request that continues when its client goes away. Engines finish such a request, too.
// The address of the new container must not be released before the engine has responded.
func ignoreClientCancel(r *http.Request) (*http.Request, context.CancelFunc) {
	ctx, end := context.WithCancel(context.WithoutCancel(r.Context()))
	return r.WithContext(ctx), end
}

// Connect attaches an existing container.
func (p *Proxy) Connect(w http.ResponseWriter, r *http.Request) error {
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return err
	}
	ref := r.PathValue("id")
	req := rewrite.Object{}
	var container string
	if json.Unmarshal(body, &req) != nil || req.Read("Container", &container) != nil {
		return p.engine.Pass(w, rewrite.WithBody(r, body))
	}
	var have struct {
		ID, Name        string
		Config          struct{ Hostname string }
		State           struct{ Running bool }
		NetworkSettings struct {
			Networks map[string]*network.EndpointSettings
		}
	}
	if err := p.engine.Get(r.Context(), "/containers/"+url.PathEscape(container)+"/json", nil, &have); err != nil {
		if status, _ := httpapi.StatusOf(err); status == http.StatusNotFound {
			return err // Docker looks for the container before the network
		}
	}
	var endpoint network.EndpointSettings
	_ = req.Read("EndpointConfig", &endpoint)
	attachReq := protocol.AttachRequest{ContainerID: have.ID, Names: append(containerName(have.Name), endpoint.Aliases...)}
	if !strings.HasPrefix(have.ID, have.Config.Hostname) { // by default it is the short id
		attachReq.Names = withHostname(attachReq.Names, have.Config.Hostname)
	}
	attachReq.Address = requestedAddress(endpoint)
	// A stopped container gets the new settings, as in Swarm. The engine would keep the old ones.
	part := p.localPartOf(r.Context(), ref)
	old := have.NetworkSettings.Networks[part]
	switch {
	case old == nil:
	case have.State.Running:
		return apierror.Conflict("%s is already attached to network %s", strings.TrimPrefix(have.Name, "/"), part)
	case old.IPAMConfig != nil && (old.IPAMConfig.IPv4Address == attachReq.Address ||
		attachReq.Address != "" && old.IPAMConfig.IPv6Address == attachReq.Address): // the address must be free first
		if err := p.detach(r, part, have.ID); err != nil {
			return err
		}
		old = nil
	}
	at, err := p.attach(r.Context(), ref, attachReq)
	if err != nil {
		return err
	}
	if at == nil {
		return p.engine.Pass(w, rewrite.WithBody(r, body))
	}
	defer at.Done()
	if err := checkAddress6(endpoint, at); err != nil {
		return err
	}
	if old != nil {
		if err := p.detach(r, part, have.ID); err != nil {
			return err
		}
	}
	settings := req.Child("EndpointConfig")
	setAddress(settings, at)
	req.Set("EndpointConfig", settings)
	if body, err = json.Marshal(req); err != nil {
		return fmt.Errorf("cannot connect a container to a cluster network: %w; "+
			"this is a bug in miniswarm, please report it", err)
	}
	r, end := ignoreClientCancel(r)
	defer end()
	p.engine.PassForNetwork(w, rewrite.WithBody(r, body), at.Network, "/connect")
	return nil
}

// detach disconnects a container from a local part, as a step of the request r, and releases its address.
func (p *Proxy) detach(r *http.Request, part, containerID string) error {
	body, err := json.Marshal(network.DisconnectOptions{Container: containerID})
	if err != nil {
		return fmt.Errorf("cannot disconnect container %s from network %s: %w", containerID, part, err)
	}
	response := httpapi.NewBufferedResponse()
	p.engine.PassForNetwork(response, rewrite.WithBody(r, body), part, "/disconnect")
	if response.Status >= http.StatusBadRequest {
		return apierror.New(response.Status, "%s", response.Message())
	}
	p.node.SettleAttachments(r.Context())
	return nil
}

// AfterDetach delays the response until the managers know which containers have left their networks. As in Docker, a
// client can remove a network right after its last container.
func (p *Proxy) AfterDetach(next handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		// The response is held back, so that nothing may be read from the client afterwards.
		body, err := httpapi.ReadBody(r)
		if err != nil {
			return err
		}
		r = rewrite.WithBody(r, body)
		response := httpapi.NewBufferedResponse()
		if err := next(response, r); err != nil {
			return err
		}
		p.node.SettleAttachments(r.Context())
		response.SendTo(w)
		return nil
	}
}

// Disconnect detaches a container from this node's local part of a network. The agent hears of it from the
// engine.
func (p *Proxy) Disconnect(w http.ResponseWriter, r *http.Request) error {
	if part := p.localPartOf(r.Context(), r.PathValue("id")); part != "" {
		p.engine.PassForNetwork(w, r, part, "/disconnect")
	} else {
		p.engine.ServeHTTP(w, r)
	}
	return nil
}

// localPartOf returns the engine's name for this node's local part of the cluster network that ref names, or "".
func (p *Proxy) localPartOf(ctx context.Context, ref string) string {
	// After an error there are none, and the engine responds itself with the error.
	list, _ := p.engine.Networks(ctx, "label", localengine.LabelNetworkID)
	for _, n := range list {
		id, name := n.Labels[localengine.LabelNetworkID], n.Labels[localengine.LabelNetworkName]
		if localengine.MatchesNetworkID(ref, id) || name == ref {
			return n.Name
		}
	}
	return ""
}

// attach allocates an address for a container on the network that ref names. It returns nil if the cluster has no such
// network: then the request is the engine's.
func (p *Proxy) attach(ctx context.Context, ref string, attachReq protocol.AttachRequest) (*Attachment, error) {
	if localengine.IsBuiltinNetwork(ref) || strings.HasPrefix(ref, "container:") ||
		p.node.Info().LocalNodeState != swarm.LocalNodeStateActive {
		return nil, nil
	}
	attachReq.Network = ref
	var have network.Inspect
	if err := p.engine.Get(ctx, "/networks/"+url.PathEscape(ref), nil, &have); err == nil {
		if attachReq.Network = have.Labels[localengine.LabelNetworkID]; attachReq.Network == "" {
			return nil, nil // the engine's own network
		}
	}
	at, err := p.node.Attach(ctx, attachReq)
	if err != nil {
		status, text := httpapi.StatusOf(err)
		if status == http.StatusNotFound {
			return nil, nil
		}
		return nil, apierror.New(status, "Could not attach to network %s: %s", ref, text)
	}
	return at, nil
}
