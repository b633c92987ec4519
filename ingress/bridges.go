package ingress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// On each node, an overlay network is an ordinary bridge network of Docker Engine, which the mesh connects to other
// nodes with VXLAN. This file creates these bridge networks, without letting a hung engine delay routing changes.

// Networks makes the container engine's bridge networks, one for each overlay network of the node. Calls may be
// repeated. List may be called at the same time as the other methods, which are called one at a time. An error that
// matches context.DeadlineExceeded means that the engine hangs. The mesh then does not ask it again until List
// succeeds.
type Networks interface {
	// List returns the networks that Ensure has made, also in a former process.
	List(ctx context.Context) ([]BridgeNetwork, error)
	// Ensure makes the network, if there is none. The bridge device must exist when it returns.
	Ensure(ctx context.Context, n BridgeNetwork) error
	// Remove removes the network. It is no error if there is none. If the network still has containers, it returns a
	// *HasContainersError.
	Remove(ctx context.Context, n BridgeNetwork) error
}

// BridgeNetwork is the engine's network for an overlay network on one node.
type BridgeNetwork struct {
	// ID and Name are those of the cluster's network.
	ID, Name string
	// Bridge is the name of the bridge device.
	Bridge string
	// Subnet is the same on all nodes. Gateway is this node's own address.
	Subnet  netip.Prefix
	Gateway netip.Addr
	// Subnet6 is invalid for a network without IPv6, and for the ingress network: see [IPv6.Attach].
	Subnet6  netip.Prefix
	MTU      int
	Internal bool
	// Ingress is set for the network of published ports. List need not report it.
	Ingress bool
}

// Same reports whether an engine's network that was made for n also serves for other. A network that was made
// without IPv6 continues to serve: it cannot be replaced while it has containers.
func (n BridgeNetwork) Same(other BridgeNetwork) bool {
	n.Ingress, n.Subnet6 = other.Ingress, other.Subnet6
	return n == other
}

// HasContainersError means that a network cannot be removed until its last containers have stopped.
type HasContainersError struct{ Err error }

func (e *HasContainersError) Error() string { return e.Err.Error() }

// Unwrap returns the engine's error.
func (e *HasContainersError) Unwrap() error { return e.Err }

// Waiting reports whether err contains nothing but networks that wait for their last containers to stop, or for the
// engine to remove them. Everything else was then applied.
func Waiting(err error) bool {
	return onlyCauses(err, func(cause error) bool {
		_, ok := cause.(*HasContainersError)
		return ok
	})
}

// gatewayModeSince is the first version of the engine (28) that drops packets for a container's address from outside
// its bridge, and has a gateway mode that prevents this.
const gatewayModeSince = 28

// OptionGatewayMode is the bridge driver's option for that mode.
const OptionGatewayMode = "com.docker.network.bridge.gateway_mode_ipv4"

// DriverOptions returns the options of the bridge driver for an engine of the given version, such as "28.5.2".
func (n BridgeNetwork) DriverOptions(engineVersion string) map[string]string {
	options := map[string]string{
		"com.docker.network.bridge.name": n.Bridge,
		"com.docker.network.driver.mtu":  strconv.Itoa(n.MTU),
	}
	var major int
	if _, err := fmt.Sscanf(engineVersion, "%d.", &major); err == nil && major >= gatewayModeSince && n.Ingress {
		// Other nodes reach replicas at their own addresses, through the bridge. The mesh's own rules allow only
		// connections of published ports.
		options[OptionGatewayMode] = "nat-unprotected"
	}
	return options
}

func (m *Mesh) listBridges(ctx context.Context) (map[string]BridgeNetwork, error) {
	all, err := m.engine.List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the engine's networks: %w", err)
	}
	bridges := map[string]BridgeNetwork{}
	for _, n := range all {
		bridges[n.ID] = n
	}
	return bridges, nil
}

// setBridges records the result of listBridges.
func (m *Mesh) setBridges(bridges map[string]BridgeNetwork, err error) {
	switch {
	case err == nil:
		m.bridges, m.hangErr = bridges, nil
	case errors.Is(err, context.DeadlineExceeded):
		m.hangErr = err
	}
}

// readBridges lists the engine's networks, unless they are known.
func (m *Mesh) readBridges(ctx context.Context) error {
	if m.bridges != nil {
		return nil
	}
	return m.callEngine(func() error {
		bridges, err := m.listBridges(ctx)
		m.setBridges(bridges, err)
		return err
	})
}

// callEngine calls the engine while the mesh is locked.
func (m *Mesh) callEngine(call func() error) error {
	return m.unlessEngineHangs(func() error { return m.inTurn(call) })
}

// inTurn makes a call after the engine has finished the one before.
func (m *Mesh) inTurn(call func() error) error {
	m.engineMu.Lock()
	defer m.engineMu.Unlock()
	return call()
}

// unlessEngineHangs makes a call, unless the engine hangs. So an engine that hangs delays one change by its time limit,
// and not every change.
func (m *Mesh) unlessEngineHangs(call func() error) error {
	if m.hangErr != nil {
		return m.hangErr
	}
	err := call()
	if errors.Is(err, context.DeadlineExceeded) {
		m.hangErr = err
	}
	return err
}

// bridgeOf returns the engine's network for an overlay network. ok is false if the network has an invalid subnet or
// address.
func (m *Mesh) bridgeOf(n plan.Network) (BridgeNetwork, bool) {
	gw, ok := m.input.Self.Gateways[n.ID]
	if n.Ingress {
		n.Subnet6 = netip.Prefix{}
	}
	return BridgeNetwork{
		ID:       n.ID,
		Name:     n.Name,
		Bridge:   plan.BridgeName(n.ID),
		Subnet:   n.Subnet.Masked(),
		Gateway:  gw,
		Subnet6:  n.Subnet6,
		MTU:      cmp.Or(n.MTU, plan.DefaultMTU),
		Internal: n.Internal,
		Ingress:  n.Ingress,
	}, ok && n.Subnet.Contains(gw)
}

// withExistingBridges returns in without the networks that the engine has not made yet. ok reports whether that part
// should be applied first: there may be such networks, and the published ports do not depend on them.
func (m *Mesh) withExistingBridges(in plan.Input) (_ plan.Input, ok bool) {
	if m.bridges == nil {
		// The engine's networks have not been listed yet. If a former process has made all bridges, routes need not
		// wait for the response.
		missing := func(n plan.Network) bool { return !m.kernel.Has(plan.BridgeName(n.ID)) }
		return in, !slices.ContainsFunc(in.Networks, missing)
	}
	if !m.applied {
		return in, false
	}
	present := make([]plan.Network, 0, len(in.Networks))
	for _, n := range in.Networks {
		b, _ := m.bridgeOf(n)
		switch {
		case m.bridges[n.ID].Same(b):
			present = append(present, n)
		case n.Ingress:
			return in, false
		}
	}
	ok = len(present) < len(in.Networks)
	in.Networks = present
	return in, ok
}

// ensureBridges makes the networks that are missing. It returns the networks of in, without those that were refused
// for an overlap: their routes would do the same harm as their bridges.
func (m *Mesh) ensureBridges(ctx context.Context, in plan.Input) ([]plan.Network, error) {
	if err := m.readBridges(ctx); err != nil {
		return in.Networks, err
	}
	allowed := in.Networks
	var errs []error
	for _, n := range in.Networks {
		b, ok := m.bridgeOf(n)
		if !ok || m.bridges[n.ID].Same(b) {
			continue // plan.Build returns an error for an invalid network
		}
		// An engine with the nftables backend refuses to make a network on a machine that does not forward.
		errs = append(errs, m.kernel.EnableForwarding())
		err := m.callEngine(func() error { return m.engine.Ensure(ctx, b) })
		m.bridgeChanges.Add(1)
		m.repairs.complete, m.ipv6.repairs.complete = false, false
		if err != nil {
			_, overlaps := errors.AsType[*OverlapError](err)
			if !overlaps && m.hangErr == nil && inheritsSubnet(n, in.Networks, m.bridges) {
				err, overlaps = &HasContainersError{err}, true
			}
			errs = append(errs, fmt.Errorf("set up network %s (%s) in the engine: %w", n.Name, n.ID, err))
			if overlaps {
				allowed = slices.DeleteFunc(slices.Clone(allowed), func(other plan.Network) bool { return other == n })
			}
			continue
		}
		if b.Subnet6.IsValid() {
			// Duplicate address detection would begin with the bridge's first port. Failures are reported later.
			_, _ = m.kernel.RepairSettings(plan.DeviceSysctls6(b.Bridge))
		}
		m.bridges[n.ID] = b
		m.known = false // it may have replaced a bridge that had devices
	}
	return allowed, errors.Join(errs...)
}

// inheritsSubnet reports whether n has the addresses of a removed network that the engine still has. n then waits for
// the containers of that network. All published ports depend on the ingress network, so its waiting is a failure.
func inheritsSubnet(n plan.Network, wanted []plan.Network, bridges map[string]BridgeNetwork) bool {
	for id, old := range bridges {
		same := func(w plan.Network) bool { return w.ID == id }
		if old.Subnet.Overlaps(n.Subnet) && !slices.ContainsFunc(wanted, same) {
			return !n.Ingress
		}
	}
	return false
}
