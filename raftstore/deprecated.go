package raftstore

import (
	"log/slog"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// Found is CreateGroup.
//
// Deprecated: use [CreateGroup].
func Found(dir string, key []byte, clusterID string, m protocol.Member, s *Salvaged, log *slog.Logger) error {
	return CreateGroup(dir, key, clusterID, m, s, log)
}

// Room is CheckDiskSpace.
//
// Deprecated: use [CheckDiskSpace].
func Room(dir string) error { return CheckDiskSpace(dir) }

// Spare is PreallocatedBytes.
//
// Deprecated: use [PreallocatedBytes].
func Spare(dir string) uint64 { return PreallocatedBytes(dir) }
