package specs

import (
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/xrash/smetrics"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
)

// validateEncryption refuses an encrypted network that would not work.
func validateEncryption(snap *cluster.Snapshot, spec swarm.NetworkSpec) error {
	if !cluster.AsksForEncryption(spec.DriverConfiguration) {
		return refuseMisspelledEncryption(spec)
	}
	if spec.DriverConfiguration.Name != DriverOverlay {
		return httpapi.InvalidArgumentf("network %s: only overlay networks can be encrypted; use --driver overlay",
			spec.Name)
	}
	// Every manager must be able to spread keys, and every node is on the ingress network.
	var old []string
	for n := range snap.Nodes() {
		if (spec.Ingress || n.Spec.Role == swarm.NodeRoleManager) && n.WireGuard().Unsupported {
			old = append(old, n.Name())
		}
	}
	if len(old) > 0 {
		return httpapi.InvalidArgumentf("network %s cannot be encrypted yet: upgrade miniswarm on %s first",
			spec.Name, strings.Join(old, ", "))
	}
	return nil
}

// refuseMisspelledEncryption refuses an option that is almost "encrypted". Unknown options have no effect, so the
// network would send plain text unnoticed.
func refuseMisspelledEncryption(spec swarm.NetworkSpec) error {
	if spec.DriverConfiguration == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(spec.DriverConfiguration.Options)) {
		edits := smetrics.WagnerFischer(strings.ToLower(name), cluster.OptionEncrypted, 1, 1, 1)
		if edits > 0 && edits <= 3 {
			return httpapi.InvalidArgumentf("network %s: option %q does not encrypt anything; did you mean %q?",
				spec.Name, name, cluster.OptionEncrypted)
		}
	}
	return nil
}

// KeepEncryption keeps the choice of 'init --encrypt' in a cluster's next labels, and refuses to change it. Networks
// cannot change their encryption, so the label would no longer be true.
func KeepEncryption(c *cluster.Cluster, next map[string]string) error {
	if value, set := next[cluster.LabelEncrypt]; set && value != c.Spec.Labels[cluster.LabelEncrypt] {
		return httpapi.InvalidArgumentf("label %s cannot be changed after init; "+
			"to encrypt a single network, create it with --opt encrypted",
			cluster.LabelEncrypt)
	}
	if value, set := c.Spec.Labels[cluster.LabelEncrypt]; set {
		next[cluster.LabelEncrypt] = value
	}
	return nil
}
