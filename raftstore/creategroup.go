package raftstore

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
	"github.com/miniswarm/miniswarm/raftstore/internal/disk"
)

// Recovery from a lost quorum ends here: the state that was salvaged from one manager's disk or from a backup
// (salvage.go) becomes the first snapshot of a new Raft group with a single member.

// NewMember returns the only member of a new group. Its raft id was never used before.
func NewMember(nodeID, addr string) protocol.Member {
	return protocol.Member{RaftID: newRaftID(), NodeID: nodeID, Addr: addr}
}

// CreateGroup writes the store of a new group to dir, which must not have one. m, from [NewMember], is its only member.
//
// The group begins with the state of s and continues its log indices. All members of s count as removed: when they come
// back they are told so, and messages to their raft ids reach nobody. s must not be used afterwards.
//
// Everything is on disk when CreateGroup returns. After an error the content of dir is of no use.
func CreateGroup(dir string, key []byte, clusterID string, m protocol.Member, s *Salvaged, log *slog.Logger) error {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	sealer, err := disk.NewSealer(key)
	if err != nil {
		return fmt.Errorf("write the recovered cluster data: %w", err)
	}
	if disk.Exists(dir) {
		return fmt.Errorf("write the recovered cluster data: %s already contains raft data; %w", dir, errBug)
	}
	snap := s.State.Snapshot()
	meta := codec.SnapshotMeta{
		Index:    max(s.Index, snap.Index(), 1),
		Term:     max(s.Term, 1),
		Members:  []protocol.Member{m},
		Removed:  slices.Clone(s.Removed),
		Modified: modifiedIndexes(snap),
	}
	for _, former := range s.Members {
		meta.Removed = appendRemoved(meta.Removed, former.RaftID)
	}
	d, err := disk.Create(dir, disk.Identity{RaftID: m.RaftID, NodeID: m.NodeID, ClusterID: clusterID}, sealer, log)
	if err != nil {
		return fmt.Errorf("write the recovered cluster data: %w", err)
	}
	err = errors.Join(
		d.Bootstrap(meta, confState(meta.Members), snap),
		d.Close(),
		disk.SyncDir(dir),
		disk.SyncDir(filepath.Dir(dir)),
	)
	if err != nil {
		return fmt.Errorf("write the recovered cluster data: %w", err)
	}
	return nil
}

// Needs returns how many bytes of disk space [CreateGroup] needs for s: the first segment of the log, the next one,
// which is prepared at once, and the snapshot.
func (s *Salvaged) Needs() (uint64, error) {
	n := 2 * disk.SegmentBytes()
	snap := s.State.Snapshot()
	meta := codec.SnapshotMeta{Members: s.Members, Removed: s.Removed, Modified: modifiedIndexes(snap)}
	err := codec.EncodeSnapshot(meta, snap, func(chunk []byte, _ bool) error {
		n += uint64(len(chunk))
		return nil
	})
	if err != nil {
		return 0, fmt.Errorf("compute the size of the recovered cluster data: %w; %w", err, errBug)
	}
	return n, nil
}
