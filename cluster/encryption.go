package cluster

import (
	"encoding/json"
	"maps"
	"net/netip"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// Encrypted overlay networks send their traffic between nodes through WireGuard tunnels. This file has the labels and
// options that turn encryption on, and the WireGuard data that each node publishes to the others.

const (
	// OptionEncrypted is the driver option of an overlay network whose traffic between nodes is encrypted.
	OptionEncrypted = "encrypted"
	// LabelEncrypt is "true" on a cluster that encrypts all its overlay networks. Only init sets it.
	LabelEncrypt = "miniswarm.encrypt"
	// LabelKeyRotation is a label of the cluster. When its value changes, all nodes replace their WireGuard keys.
	LabelKeyRotation = "miniswarm.key-rotation"
	// VNIEncrypted is added to Network.VNI of an encrypted network. The sum is no valid VXLAN id. So nodes of the first
	// release, which would ignore OptionEncrypted, make no VXLAN device for the network.
	VNIEncrypted = 1 << 24

	labelWireGuard = "miniswarm.wireguard"
)

// EncryptsAll reports whether the cluster has LabelEncrypt. c may be nil.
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
}

// Equal reports whether all fields are equal. Either side may be nil.
func (w *WireGuard) Equal(o *WireGuard) bool {
	if w == o || w == nil || o == nil {
		return w == o
	}
	return w.Key == o.Key && w.Next == o.Next && w.Generation == o.Generation && w.Public == o.Public &&
		w.Unsupported == o.Unsupported && w.Manager == o.Manager && w.Rotation == o.Rotation && maps.Equal(w.Sees, o.Sees)
}

// Translated reports whether the node is behind NAT. w may be nil.
func (w *WireGuard) Translated() bool { return w != nil && w.Public.IsValid() }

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
