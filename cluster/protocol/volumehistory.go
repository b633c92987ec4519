package protocol

import "time"

// VolumeHistory is what a machine stores beside its volumes, so that it outlasts the node and the managers. See package
// volumehistory.
type VolumeHistory struct {
	// These say what the machine was when a leader last sent it the history.
	ClusterID, Hostname string
	Epoch               uint64 `json:",omitempty"`
	// Nodes has the nodes that the machine has been, the latest first.
	Nodes []NodeProof
	// Moved has the volumes whose data has left the machine, by name.
	Moved map[string]VolumeMove `json:",omitempty"`
}

// NodeProof shows that a machine has been a node. Only that node was sent the Proof.
type NodeProof struct{ ID, Proof string }

// VolumeMove says that a volume's data is on the node To.
type VolumeMove struct {
	To    string
	Since time.Time
	// Released is set once the cluster no longer records the move, as after the old copy was deleted. A volume of that
	// name on the machine is then no old copy.
	Released bool `json:",omitempty"`
}
