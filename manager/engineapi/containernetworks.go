package engineapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/network/resolvconf"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/localengine"
)

// This file attaches containers that do not belong to a service ("docker run --network") to networks of the cluster.
// Their engine must not choose the address: it does not know which addresses other nodes use. The managers allocate an
// address (swarm-semantics, 5.6), and the request to the engine asks for that address. All other parts of the request
// are passed on unchanged.

// createContainer attaches a new container to the cluster networks that the request names.
func (s *Server) createContainer(w http.ResponseWriter, r *http.Request) error {
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return err
	}
	c, err := readContainer(body)
	if err != nil { // the engine answers with the error
		return s.engine.Pass(w, withBody(r, body))
	}
	var attached []*Attachment
	defer func() {
		for _, at := range attached {
			at.Done()
		}
	}()
	for _, ref := range c.networks() {
		at, err := s.attach(r.Context(), ref, protocol.AttachRequest{
			Names: c.names(r.URL.Query().Get("name"), ref), Address: askedAddress(c.endpoint(ref)),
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
		if err := s.resolvConfs.mount(r.Context(), c, attached); err != nil {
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
	return s.engine.Pass(w, withBody(r, body))
}

// ignoreClientCancel returns a request that continues when its client goes away. Engines finish such a request, too.
// The address of the new container must not be released before the engine has answered.
func ignoreClientCancel(r *http.Request) (*http.Request, context.CancelFunc) {
	ctx, end := context.WithCancel(context.WithoutCancel(r.Context()))
	return r.WithContext(ctx), end
}

// connectContainer attaches an existing container.
func (s *Server) connectContainer(w http.ResponseWriter, r *http.Request) error {
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return err
	}
	ref := r.PathValue("id")
	req := jsonObject{}
	var container string
	if json.Unmarshal(body, &req) != nil || req.read("Container", &container) != nil {
		return s.engine.Pass(w, withBody(r, body))
	}
	var have struct {
		ID, Name        string
		Config          struct{ Hostname string }
		State           struct{ Running bool }
		NetworkSettings struct {
			Networks map[string]*network.EndpointSettings
		}
	}
	if err := s.engine.Get(r.Context(), "/containers/"+url.PathEscape(container)+"/json", nil, &have); err != nil {
		if status, _ := httpapi.StatusOf(err); status == http.StatusNotFound {
			return err // Docker looks for the container before the network
		}
	}
	var endpoint network.EndpointSettings
	_ = req.read("EndpointConfig", &endpoint)
	ask := protocol.AttachRequest{ContainerID: have.ID, Names: append(containerName(have.Name), endpoint.Aliases...)}
	if !strings.HasPrefix(have.ID, have.Config.Hostname) { // by default it is the short id
		ask.Names = withHostname(ask.Names, have.Config.Hostname)
	}
	ask.Address = askedAddress(endpoint)
	// A stopped container gets the new settings, as in Swarm. The engine would keep the old ones.
	part := s.localPartOf(r.Context(), ref)
	old := have.NetworkSettings.Networks[part]
	switch {
	case old == nil:
	case have.State.Running:
		return apierror.Conflict("%s is already attached to network %s", strings.TrimPrefix(have.Name, "/"), part)
	case old.IPAMConfig != nil && (old.IPAMConfig.IPv4Address == ask.Address ||
		ask.Address != "" && old.IPAMConfig.IPv6Address == ask.Address): // the address must be free first
		if err := s.detach(r, part, have.ID); err != nil {
			return err
		}
		old = nil
	}
	at, err := s.attach(r.Context(), ref, ask)
	if err != nil {
		return err
	}
	if at == nil {
		return s.engine.Pass(w, withBody(r, body))
	}
	defer at.Done()
	if err := checkAddress6(endpoint, at); err != nil {
		return err
	}
	if old != nil {
		if err := s.detach(r, part, have.ID); err != nil {
			return err
		}
	}
	settings := req.object("EndpointConfig")
	settings.setAddress(at)
	req.set("EndpointConfig", settings)
	if body, err = json.Marshal(req); err != nil {
		return fmt.Errorf("cannot connect a container to a cluster network: %w; "+
			"this is a bug in miniswarm, please report it", err)
	}
	r, end := ignoreClientCancel(r)
	defer end()
	s.engine.PassForNetwork(w, withBody(r, body), at.Network, "/connect")
	return nil
}

// detach disconnects a container from a local part, as a step of the request r, and releases its address.
func (s *Server) detach(r *http.Request, part, containerID string) error {
	body, err := json.Marshal(network.DisconnectOptions{Container: containerID})
	if err != nil {
		return fmt.Errorf("cannot disconnect container %s from network %s: %w", containerID, part, err)
	}
	answer := httpapi.NewBufferedAnswer()
	s.engine.PassForNetwork(answer, withBody(r, body), part, "/disconnect")
	if answer.Status >= http.StatusBadRequest {
		return apierror.New(answer.Status, "%s", answer.Message())
	}
	s.cfg.Local.SettleAttachments(r.Context())
	return nil
}

// afterDetach delays the answer until the managers know which containers have left their networks. As in Docker, a
// client can remove a network right after its last container.
func (s *Server) afterDetach(next handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		// The answer is held back, so that nothing may be read from the client afterwards.
		body, err := httpapi.ReadBody(r)
		if err != nil {
			return err
		}
		r = withBody(r, body)
		answer := httpapi.NewBufferedAnswer()
		if err := next(answer, r); err != nil {
			return err
		}
		s.cfg.Local.SettleAttachments(r.Context())
		answer.SendTo(w)
		return nil
	}
}

// disconnectContainer detaches a container from this node's local part of a network. The agent hears of it from the
// engine.
func (s *Server) disconnectContainer(w http.ResponseWriter, r *http.Request) error {
	if part := s.localPartOf(r.Context(), r.PathValue("id")); part != "" {
		s.engine.PassForNetwork(w, r, part, "/disconnect")
	} else {
		s.engine.ServeHTTP(w, r)
	}
	return nil
}

// localPartOf returns the engine's name for this node's local part of the cluster network that ref names, or "".
func (s *Server) localPartOf(ctx context.Context, ref string) string {
	// After an error there are none, and the engine answers the request itself with the error.
	list, _ := s.engine.Networks(ctx, "label", localengine.LabelNetworkID)
	for _, n := range list {
		if namesID(ref, n.Labels[localengine.LabelNetworkID]) || n.Labels[localengine.LabelNetworkName] == ref {
			return n.Name
		}
	}
	return ""
}

// attach allocates an address for a container on the network that ref names. It returns nil if the cluster has no such
// network: then the request is the engine's.
func (s *Server) attach(ctx context.Context, ref string, ask protocol.AttachRequest) (*Attachment, error) {
	if slices.Contains(engineOwnNetworks, ref) || strings.HasPrefix(ref, "container:") ||
		s.cfg.Local.Info().LocalNodeState != swarm.LocalNodeStateActive {
		return nil, nil
	}
	ask.Network = ref
	var have network.Inspect
	if err := s.engine.Get(ctx, "/networks/"+url.PathEscape(ref), nil, &have); err == nil {
		if ask.Network = have.Labels[localengine.LabelNetworkID]; ask.Network == "" {
			return nil, nil // the engine's own network
		}
	}
	at, err := s.cfg.Local.Attach(ctx, ask)
	if err != nil {
		status, text := httpapi.StatusOf(err)
		if status == http.StatusNotFound {
			return nil, nil
		}
		return nil, apierror.New(status, "Could not attach to network %s: %s", ref, text)
	}
	return at, nil
}

// withBody returns the request with another body.
func withBody(r *http.Request, body []byte) *http.Request {
	r2 := r.WithContext(r.Context())
	r2.Body, r2.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	return r2
}

// containerName returns a container's name as the first of its names on networks, or nothing if it has no name.
func containerName(name string) []string {
	if name = strings.TrimPrefix(name, "/"); name == "" {
		return nil
	}
	return []string{name}
}

// setAddress makes the settings of an endpoint ask for the allocated address.
func (o jsonObject) setAddress(at *Attachment) {
	// Tools that recreate a container send the id that they were shown, which the engine does not know.
	delete(o, o.key("NetworkID"))
	ipam := o.object("IPAMConfig")
	ipam.set("IPv4Address", at.Address.String())
	if at.Address6.IsValid() {
		ipam.set("IPv6Address", at.Address6.String())
	}
	o.set("IPAMConfig", ipam)
}

// containerRequest is a request for a new container, with the parts that are about networks.
type containerRequest struct {
	all, host, networking jsonObject
	endpoints             map[string]jsonObject // by network
	mode                  string
	dns                   []string
}

func readContainer(body []byte) (*containerRequest, error) {
	c := &containerRequest{}
	if err := json.Unmarshal(body, &c.all); err != nil {
		return nil, err
	}
	c.host, c.networking = c.all.object("HostConfig"), c.all.object("NetworkingConfig")
	err := errors.Join(c.host.read("NetworkMode", &c.mode), c.host.read("Dns", &c.dns),
		c.networking.read("EndpointsConfig", &c.endpoints))
	if c.endpoints == nil {
		c.endpoints = map[string]jsonObject{}
	}
	return c, err
}

// networks returns the networks of the container. The network of the network mode comes first.
func (c *containerRequest) networks() []string {
	refs := slices.Sorted(maps.Keys(c.endpoints))
	if c.mode == "" {
		return refs
	}
	return append([]string{c.mode}, slices.DeleteFunc(refs, func(ref string) bool { return ref == c.mode })...)
}

// endpoint returns the settings for a network.
func (c *containerRequest) endpoint(ref string) (e network.EndpointSettings) {
	if raw, err := json.Marshal(c.endpoints[ref]); err == nil {
		_ = json.Unmarshal(raw, &e)
	}
	return e
}

// names returns the container's names on a network.
func (c *containerRequest) names(name, ref string) []string {
	var hostname string
	_ = c.all.read("Hostname", &hostname) // the engine refuses anything but text
	return withHostname(append(containerName(name), c.endpoint(ref).Aliases...), hostname)
}

// withHostname adds the host name that a user has given to a container to its names, as engines from 25 on do.
func withHostname(names []string, hostname string) []string {
	if hostname == "" || slices.Contains(names, hostname) {
		return names
	}
	return append(names, hostname)
}

// askedAddress returns the address that an endpoint asks for, or "" for any. One address decides the other.
func askedAddress(e network.EndpointSettings) string {
	if e.IPAMConfig == nil {
		return ""
	}
	return cmp.Or(e.IPAMConfig.IPv4Address, e.IPAMConfig.IPv6Address)
}

// checkAddress6 refuses an endpoint that asks for two addresses which do not belong together.
func checkAddress6(e network.EndpointSettings, at *Attachment) error {
	if e.IPAMConfig == nil || e.IPAMConfig.IPv6Address == "" || !at.Address6.IsValid() {
		return nil
	}
	if asked, _ := netip.ParseAddr(e.IPAMConfig.IPv6Address); asked != at.Address6 {
		return apierror.BadRequest("the IPv6 address is derived from the IPv4 address: %s gets %s; "+
			"give only one of --ip and --ip6", at.Address, at.Address6)
	}
	return nil
}

// replaceNetwork replaces the cluster network that ref names by its local part.
func (c *containerRequest) replaceNetwork(ref string, at *Attachment) {
	e := c.endpoints[ref]
	if e == nil {
		e = jsonObject{}
	}
	e.setAddress(at)
	delete(c.endpoints, ref)
	c.endpoints[at.Network] = e
	if c.mode == ref {
		c.mode = at.Network
		c.host.set("NetworkMode", at.Network)
	}
	if len(c.dns) == 0 && at.Resolver.IsValid() {
		c.dns = []string{at.Resolver.String()}
		c.host.set("Dns", c.dns)
		var options []string
		if c.host.read("DnsOptions", &options) == nil { // the engine refuses anything else
			c.host.set("DnsOptions", resolvconf.Local().ContainerOptions(options))
		}
	}
}

func (c *containerRequest) encode() ([]byte, error) {
	c.networking.set("EndpointsConfig", c.endpoints)
	c.all.set("HostConfig", c.host)
	c.all.set("NetworkingConfig", c.networking)
	return json.Marshal(c.all)
}
