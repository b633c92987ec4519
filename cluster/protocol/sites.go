package protocol

import "net/netip"

// Sites has what a node's proxy needs besides the [Mesh]: the certificates of the domains in use. If Complete is set,
// it replaces everything that was sent before; otherwise it has the differences. Nodes keep it in memory only.
type Sites struct {
	Complete bool     `json:",omitempty"`
	Put      []Site   `json:",omitempty"`
	Remove   []string `json:",omitempty"`
	// Trusted has the proxies in front of the nodes. Every message has the whole list.
	Trusted []netip.Prefix `json:",omitempty"`
	// Check, unless it is 0, asks for a [ProxyStatus] with this number once the proxy has these sites.
	Check uint64 `json:",omitempty"`
}

// Site has the fields of a cluster.Certificate that a proxy needs.
type Site struct {
	Name       string
	Chain, Key []byte `json:",omitempty"`
	Thumbprint string `json:",omitempty"`
}

// ProxyStatus is the state of a node's proxy. An agent sends it when asked.
type ProxyStatus struct {
	// Check is the number of the [Sites] that this answers.
	Check uint64 `json:",omitempty"`
	// Err says why the node does not serve domains. A node without domains answers a check with why it could not.
	Err string `json:",omitempty"`
	// PortTaken is set if the reason is that another process has port 80 or 443.
	PortTaken bool `json:",omitempty"`
}
