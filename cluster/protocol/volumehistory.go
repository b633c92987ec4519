package protocol

import "time"

// VolumeHistory is what a machine stores beside its volumes, so that it outlasts the node and the managers. See package
// volumehistory.
type VolumeHistory struct {
	// These say which node of which cluster the machine was when a leader last sent it the history.
	ClusterID, NodeID, Hostname string
	Epoch                       uint64 `json:",omitempty"`
	// Earlier has the ids that the machine had before NodeID, the latest first.
	Earlier []string `json:",omitempty"`
	// Moved has the volumes whose data has left the machine, by name.
	Moved map[string]VolumeMove `json:",omitempty"`
}

// VolumeMove says that a volume's data is on the node To.
type VolumeMove struct {
	To    string
	Since time.Time
	// Released is set once the cluster no longer records the move, as after the old copy was deleted. A volume of that
	// name on the machine is then no old copy.
	Released bool `json:",omitempty"`
}
