// Package statedir reads and writes the daemon's state directory: the names of its files, state.json, the lock that
// keeps a second daemon out, and writes that survive a power failure.
package statedir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// The files and directories of the state directory. Package identity has its own, certificates/.
const (
	StateFile    = "state.json"
	RaftDir      = "raft"
	DataKeysFile = "raft.key"
	AgentDir     = "agent"
	ImagesDir    = "images"
	LockFile     = "daemon.lock"
)

// State is what state.json holds. The file exists exactly while the machine is part of a cluster.
type State struct {
	// ListenAddr is the ip:port of the cluster port, which this machine serves while it is a manager.
	ListenAddr string
	// AdvertiseAddr is the ip:port at which other nodes reach the cluster port.
	AdvertiseAddr string
	// DataAddr is the IP address for overlay traffic.
	DataAddr string
	// Managers are the managers of the latest session. An agent finds its cluster through them.
	Managers []protocol.ManagerAddr
	// RaftID is this manager's id in the raft group, 0 on a worker.
	RaftID uint64 `json:",omitempty"`
	// Flags are the address flags of the daemon's latest start.
	Flags Flags
	// Interface is the network interface that had AdvertiseAddr at the latest start, "" if none had.
	Interface string `json:",omitempty"`
	// Epoch is the greatest epoch of the cluster that this machine has seen. Each recovery from a lost quorum or a
	// backup raises the epoch: see cluster.NextEpoch.
	Epoch uint64 `json:",omitempty"`
	// Managed is the epoch in which this machine was a manager until the other managers refused it, nil if they did not.
	// If Managed is smaller than Epoch, the cluster was recovered without this machine.
	Managed *uint64 `json:",omitempty"`
}

// Load reads state.json. It returns nil if this machine is part of no cluster.
func Load(dir string) (*State, error) {
	path := filepath.Join(dir, StateFile)
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read this node's state: %w", err)
	}
	var s State
	if err := json.Unmarshal(raw, &s); err != nil {
		return nil, fmt.Errorf("cannot read this node's state: %s is damaged (%w); "+
			"restore it from a backup of this machine, or remove the state directory that contains it "+
			"and join again. On the only manager, removing it deletes the cluster's data: "+
			"run 'miniswarm recover' instead (docs/recovery.md)",
			path, err)
	}
	return &s, nil
}

// Save writes state.json. A crash leaves the old file or the new one.
func (s *State) Save(dir string) error {
	raw, err := json.MarshalIndent(s, "", "  ")
	if err != nil {
		return fmt.Errorf("write this node's state: %w; this is a bug in miniswarm, please report it", err)
	}
	return WriteFile(filepath.Join(dir, StateFile), raw)
}
