package raftstore

import (
	"context"
	"fmt"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
)

// Export is the content of the tables at one moment, for a backup.
type Export struct {
	// Index is the log index of the last transaction in the export. Term is the term in which it was read.
	Index, Term uint64
	Members     []protocol.Member
	Snapshot    *cluster.Snapshot
	removed     []uint64
}

// Export returns the tables with every write that any member acknowledged before the call. Writers do not wait for it.
// It works on followers too, and needs a leader.
func (s *Store) Export(ctx context.Context) (*Export, error) {
	snap, err := s.Read(ctx)
	if err != nil {
		return nil, err
	}
	m := s.view.membership()
	return &Export{
		Index:    snap.Index(),
		Term:     s.Leadership().Term,
		Members:  m.members,
		Snapshot: snap,
		removed:  m.removed,
	}, nil
}

// Write calls put with the chunks of the export, which [ReadExport] reads; last is true for the last one. A chunk is
// valid until put returns.
func (e *Export) Write(put func(chunk []byte, last bool) error) error {
	meta := codec.SnapshotMeta{
		Index:    e.Index,
		Term:     e.Term,
		Members:  e.Members,
		Removed:  e.removed,
		Modified: modifiedIndexes(e.Snapshot),
	}
	if err := codec.EncodeSnapshot(meta, e.Snapshot, put); err != nil {
		return fmt.Errorf("write the cluster's data: %w", err)
	}
	return nil
}

// ReadExport reads the output of [Export.Write]. next returns the chunks until io.EOF.
func ReadExport(next func() ([]byte, error)) (*Salvaged, error) {
	meta, state, err := codec.DecodeSnapshot(next)
	if err != nil {
		return nil, err
	}
	return &Salvaged{
		State:     state,
		Index:     meta.Index,
		Term:      meta.Term,
		Committed: meta.Index,
		Members:   meta.Members,
		Removed:   meta.Removed,
	}, nil
}
