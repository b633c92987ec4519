package cluster

import (
	"encoding/json"
	"maps"
	"net/netip"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// WireGuard tunnels carry encrypted overlay networks, and all container traffic of nodes with public addresses. This
// file has the labels and options that control encryption, and the WireGuard data that each node publishes.

const (
	// OptionEncrypted is the driver option of an overlay network whose traffic between nodes is encrypted.
	OptionEncrypted = "encrypted"
	// LabelEncrypt is "true" on a cluster that encrypts all its overlay networks, and "false" on one that does not
	// encrypt between public addresses. Only init sets it.
	LabelEncrypt = "miniswarm.encrypt"
	// LabelKeyRotation is a label of the cluster. When its value changes, all nodes replace their WireGuard keys.
	LabelKeyRotation = "miniswarm.key-rotation"
	// VNIEncrypted is added to Network.VNI of an encrypted network. The sum is no valid VXLAN id. So nodes of the first
	// release, which would ignore OptionEncrypted, make no VXLAN device for the network.
	VNIEncrypted = 1 << 24

	labelWireGuard = "miniswarm.wireguard"
)

// EncryptionPolicy says when a node encrypts its container traffic with another node, if either has a public address.
// It is empty if the node or the leader runs 0.10 or older, which do not.
type EncryptionPolicy string

const (
	// EncryptNever is the policy in a cluster whose LabelEncrypt is "false".
	EncryptNever EncryptionPolicy = "never"
	// EncryptOnceReached is that of upgraded nodes, whose firewalls may block the tunnel.
	EncryptOnceReached EncryptionPolicy = "once-reached"
	// EncryptAlways is that of a node that has had its public address only since all nodes could encrypt.
	EncryptAlways EncryptionPolicy = "always"
)

// FeaturePublicEncryption keeps out leaders that would not pass on [EncryptAlways].
var FeaturePublicEncryption = Feature{10, "encryption between public addresses"}

// sharedAddresses are those of carriers' NAT, and of VPNs such as Tailscale (RFC 6598).
var sharedAddresses = netip.MustParsePrefix("100.64.0.0/10")

// IsPublic reports whether an address is outside the ranges for private networks.
func IsPublic(a netip.Addr) bool {
	return a.IsGlobalUnicast() && !a.IsPrivate() && !sharedAddresses.Contains(a)
}

// EncryptsAll reports whether the cluster's LabelEncrypt is "true". c may be nil.
func (c *Cluster) EncryptsAll() bool { return c != nil && c.Spec.Labels[LabelEncrypt] == "true" }

// AsksForEncryption reports whether the driver has OptionEncrypted with any value but "false". d may be nil.
func AsksForEncryption(d *swarm.Driver) bool {
	if d == nil {
		return false
	}
	for name, value := range d.Options {
		if strings.EqualFold(name, OptionEncrypted) && !strings.EqualFold(value, "false") {
			return true
		}
	}
	return false
}

// Encrypted reports whether the network's traffic must pass between nodes through WireGuard only.
func (n *Network) Encrypted() bool {
	value, set := n.DriverState.Options[OptionEncrypted]
	return n.VNI&VNIEncrypted != 0 || set && !strings.EqualFold(value, "false")
}

// VXLANID returns the id that the network's packets carry.
func (n *Network) VXLANID() uint32 { return n.VNI &^ VNIEncrypted }

// WireGuard has what other nodes need for a tunnel to a node. It is empty while the cluster needs no tunnels.
type WireGuard struct {
	// Key is the node's public key in base64. Next is the key that will replace it in a few seconds.
	Key  string `json:",omitempty"`
	Next string `json:",omitempty"`
	// Generation counts the keys before Key.
	Generation uint32 `json:",omitempty"`
	// Public is set if the node is behind NAT. It is the address that other nodes see.
	Public netip.Addr `json:",omitzero"`
	// Sees has the UDP endpoints at which this node sees nodes behind NAT, by node id. Only the manager
	// that relays reports them.
	Sees map[string]netip.AddrPort `json:",omitempty"`

	// The leader sets the fields below.

	// Unsupported is set if the node runs a version without WireGuard.
	Unsupported bool `json:",omitempty"`
	// Manager is set if the node may relay for others.
	Manager bool `json:",omitempty"`
	// Rotation is the value of the cluster's LabelKeyRotation.
	Rotation string `json:",omitempty"`
	// Policy is stored only if it is EncryptAlways. The others follow from the cluster's label and the node's version.
	Policy EncryptionPolicy `json:",omitempty"`
}

// Equal reports whether all fields are equal. Either side may be nil.
func (w *WireGuard) Equal(o *WireGuard) bool {
	if w == o || w == nil || o == nil {
		return w == o
	}
	return w.Key == o.Key && w.Next == o.Next && w.Generation == o.Generation && w.Public == o.Public &&
		w.Unsupported == o.Unsupported && w.Manager == o.Manager && w.Rotation == o.Rotation && w.Policy == o.Policy &&
		maps.Equal(w.Sees, o.Sees)
}

// Translated reports whether the node is behind NAT. w may be nil.
func (w *WireGuard) Translated() bool { return w != nil && w.Public.IsValid() }

// Exposed reports whether a node with this data path address, or the router in front of it, has a public address. w may
// be nil.
func (w *WireGuard) Exposed(dataAddr netip.Addr) bool {
	return IsPublic(dataAddr) || w != nil && IsPublic(w.Public)
}

// WireGuard returns what [WithWireGuard] has stored in the node's description.
func (n *Node) WireGuard() WireGuard {
	if text := n.Description.Engine.Labels[labelWireGuard]; text != "" {
		var w WireGuard
		if json.Unmarshal([]byte(text), &w) == nil {
			return w
		}
	}
	return WireGuard{}
}

// WithWireGuard returns the description with w in an engine label, which managers of every version can store. An empty
// w removes the label.
func WithWireGuard(d swarm.NodeDescription, w WireGuard) swarm.NodeDescription {
	empty := w.Equal(&WireGuard{})
	if _, has := d.Engine.Labels[labelWireGuard]; empty && !has {
		return d
	}
	labels := map[string]string{}
	maps.Copy(labels, d.Engine.Labels)
	delete(labels, labelWireGuard)
	if text, err := json.Marshal(w); err == nil && !empty {
		labels[labelWireGuard] = string(text)
	}
	d.Engine.Labels = labels
	return d
}
