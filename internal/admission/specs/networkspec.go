package specs

import (
	"cmp"
	"net/netip"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/network/dualstack"
	"github.com/miniswarm/miniswarm/internal/network/hostrange"
)

// What a network of the cluster has in Docker's API.
const (
	ScopeSwarm    = "swarm"
	DriverOverlay = "overlay"
)

// LabelPredefined marks the cluster's objects for the networks that every engine has. Lists leave them out.
const LabelPredefined = "com.docker.swarm.predefined"

// Network converts a create request to the specification that is stored.
func Network(req network.CreateRequest) swarm.NetworkSpec {
	spec := swarm.NetworkSpec{
		Annotations: swarm.Annotations{
			Name:   req.Name,
			Labels: req.Labels,
		}, Internal: req.Internal, Attachable: req.Attachable, Ingress: req.Ingress,
		DriverConfiguration: &swarm.Driver{
			Name:    req.Driver,
			Options: req.Options,
		}, ConfigFrom: req.ConfigFrom, Scope: ScopeSwarm,
	}
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	spec.DriverConfiguration.Name = cmp.Or(spec.DriverConfiguration.Name, DriverOverlay)
	if req.EnableIPv6 != nil {
		spec.IPv6Enabled = *req.EnableIPv6
	}
	if req.IPAM != nil && (len(req.IPAM.Config) > 0 || len(req.IPAM.Options) > 0 || req.IPAM.Driver != "") {
		ipam := swarm.IPAMOptions{
			Driver: swarm.Driver{Name: cmp.Or(req.IPAM.Driver, "default"), Options: req.IPAM.Options},
		}
		for _, cfg := range req.IPAM.Config {
			spec.IPv6Enabled = spec.IPv6Enabled || isIPv6(cfg.Subnet)
			ipam.Configs = append(ipam.Configs,
				swarm.IPAMConfig{Subnet: cfg.Subnet, Range: cfg.IPRange, Gateway: cfg.Gateway})
		}
		spec.IPAMOptions = &ipam
	}
	return spec
}

// NetworkExists refuses the name of a network that exists.
func NetworkExists(name string) error {
	return apierror.NameTaken.Mark(apierror.Conflict("network with name %s already exists", name))
}

// ValidateNetwork checks a new network. Errors have Swarm's texts (swarm-semantics, 1.10).
func ValidateNetwork(snap *cluster.Snapshot, spec swarm.NetworkSpec) error {
	if spec.Ingress && spec.Attachable {
		return apierror.AttachableIngress.Mark(httpapi.InvalidArgumentf("ingress network cannot be attachable"))
	}
	if err := validateName(spec.Name); err != nil {
		return err
	}
	if _, ok := spec.Labels[LabelPredefined]; ok {
		return httpapi.PermissionDeniedf(
			"label %s is for internally created predefined networks and cannot be applied by users", LabelPredefined)
	}
	switch d := spec.DriverConfiguration; {
	case d.Name == network.NetworkBridge && (spec.Attachable || spec.ConfigFrom != nil && spec.ConfigFrom.Network != ""):
		return httpapi.Unimplementedf("network %s: --attachable and --config-from are not supported for bridge "+
			"networks with swarm scope; leave them out, or use --driver overlay", spec.Name)
	case d.Name != DriverOverlay && d.Name != network.NetworkBridge:
		return httpapi.Unimplementedf("network %s: driver %q is not supported for networks with swarm scope; "+
			"use --driver overlay", spec.Name, d.Name)
	}
	if err := cmp.Or(validateEncryption(snap, spec), refuseBridgeOptions(spec)); err != nil {
		return err
	}
	if spec.Ingress {
		for n := range snap.Networks() {
			if n.Spec.Ingress {
				return apierror.SecondIngress.Mark(
					httpapi.AlreadyExistsf("ingress network (%s) is already present", n.ID))
			}
		}
	}
	if err := validateIPAM(snap, spec.IPAMOptions); err != nil {
		return err
	}
	return validateIPv6(snap, spec)
}

func validateIPAM(snap *cluster.Snapshot, ipam *swarm.IPAMOptions) error {
	if ipam == nil {
		return nil
	}
	if ipam.Driver.Name != "default" {
		return apierror.IPAMDriver.Mark(httpapi.InvalidArgumentf("error during lookup of plugin %s", ipam.Driver.Name))
	}
	for _, cfg := range ipam.Configs {
		subnet, err := netip.ParsePrefix(cfg.Subnet)
		if err != nil {
			return apierror.BadSubnet.Mark(
				httpapi.InvalidArgumentf("ipam configuration: invalid subnet %s", cfg.Subnet))
		}
		if cfg.Range != "" {
			within, err := netip.ParsePrefix(cfg.Range)
			if err != nil {
				return apierror.BadIPRange.Mark(
					httpapi.InvalidArgumentf("ipam configuration: invalid range %s", cfg.Range))
			}
			if !subnet.Contains(within.Addr()) {
				return httpapi.InvalidArgumentf("ipam configuration: subnet %s does not contain range %s", cfg.Subnet,
					cfg.Range)
			}
		}
		if cfg.Gateway != "" {
			gateway, err := netip.ParseAddr(cfg.Gateway)
			if err != nil {
				return apierror.BadGateway.Mark(
					httpapi.InvalidArgumentf("ipam configuration: invalid gateway %s", cfg.Gateway))
			}
			if !subnet.Contains(gateway) {
				return httpapi.InvalidArgumentf("ipam configuration: subnet %s does not contain gateway %s", cfg.Subnet,
					cfg.Gateway)
			}
		}
		// Swarm checks this only when it allocates; the network's tasks then wait for ever without an error.
		if other := overlapping(snap, subnet); other != "" {
			return apierror.SubnetOverlaps.Mark(
				httpapi.InvalidArgumentf("ipam configuration: subnet %s overlaps with network %s", cfg.Subnet, other))
		}
		if used := hostrange.Conflict(snap, subnet); used != "" {
			return httpapi.InvalidArgumentf("ipam configuration: subnet %s overlaps with %s; "+
				"choose another subnet, or leave it out to get a free one", cfg.Subnet, used)
		}
	}
	if c := ipam.Configs; len(c) > 2 || len(c) == 2 && isIPv6(c[0].Subnet) == isIPv6(c[1].Subnet) {
		// A network is one bridge on each node, and a bridge of an engine has one subnet of each address family.
		return httpapi.Unimplementedf(
			"ipam configuration: a network can have only one IPv4 and one IPv6 subnet; use a single, larger subnet")
	}
	return nil
}

// overlapping returns the name of a network whose addresses overlap with the subnet, or "".
func overlapping(snap *cluster.Snapshot, subnet netip.Prefix) string {
	for n := range snap.Networks() {
		if dualstack.Of(&n.Network).V6.Overlaps(subnet) {
			return n.Spec.Name
		}
		for _, ipam := range []*swarm.IPAMOptions{n.IPAMOptions, n.Spec.IPAMOptions} {
			if ipam == nil {
				continue
			}
			for _, cfg := range ipam.Configs {
				if have, err := netip.ParsePrefix(cfg.Subnet); err == nil && have.Overlaps(subnet) {
					return n.Spec.Name
				}
			}
		}
	}
	return ""
}
