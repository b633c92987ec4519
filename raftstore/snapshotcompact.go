package raftstore

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
)

// This file takes Raft snapshots and compacts the log. The applier, the goroutine that applies committed entries to the
// tables, starts a snapshot. Another goroutine writes its file, and the appender, which owns the write-ahead log,
// records it there. Only then is older data deleted.

// snapshotPolicy decides when the applier takes a snapshot: after a number of entries, or when the entries are larger
// than the tables.
type snapshotPolicy struct {
	every          uint64 // entries between snapshots
	entries, bytes uint64 // applied since the last snapshot
	size           uint64 // of the last snapshot
	wanted         bool   // a follower needs a newer snapshot than the last one
	busy           bool   // a snapshot is being written
	writer         sync.WaitGroup
}

func (p *snapshotPolicy) begin()            { p.entries, p.bytes = 0, 0 }
func (p *snapshotPolicy) applied(bytes int) { p.entries++; p.bytes += uint64(bytes) }
func (p *snapshotPolicy) due() bool {
	return !p.busy && (p.wanted || p.entries >= p.every || p.bytes >= max(snapshotAfter, 2*p.size))
}
func (p *snapshotPolicy) wait() { p.writer.Wait() }

// snapshotResult is the result of writing a snapshot.
type snapshotResult struct {
	index uint64
	size  int64
	err   error
}

// snapshotWaiter waits for a stored snapshot at the index from or a later one. The wait ends with an error when a
// snapshot could not be written. The applier does not retry by itself, because it would do so without a pause.
type snapshotWaiter struct {
	from uint64
	done chan error // capacity 1; receives one value
}

// maybeSnapshot begins a snapshot if one is due. A goroutine writes it from an immutable view of the tables, while the
// applier continues.
func (a *applier) maybeSnapshot() {
	p := &a.snapshots
	if awaited := a.checkSnapshotWaiters() && !p.busy; !awaited && !p.due() || a.index == 0 {
		return
	}
	p.busy = true
	p.wanted = false
	p.begin()
	snap := a.snapshot()
	meta := codec.SnapshotMeta{
		Index:    a.index,
		Term:     a.term,
		Members:  a.membership().members,
		Removed:  a.membership().removed,
		Modified: modifiedIndexes(snap),
	}
	conf := proto.Clone(a.conf).(*raftpb.ConfState)
	p.writer.Go(func() {
		r := &snapshotResult{index: meta.Index}
		r.size, r.err = a.s.writeSnapshot(meta, conf, snap)
		a.s.applies.push(applyWork{snapshotWritten: r})
	})
}

// modifiedIndexes returns the log index at which each table last changed.
func modifiedIndexes(snap *cluster.Snapshot) map[cluster.Kind]uint64 {
	at := map[cluster.Kind]uint64{}
	for _, k := range cluster.Kinds() {
		at[k] = snap.Modified(k)
	}
	return at
}

// checkSnapshotWaiters ends the waits that the stored snapshot satisfies. It reports whether a new snapshot would
// satisfy one of the others.
func (a *applier) checkSnapshotWaiters() bool {
	stored, wanted := a.s.snapshotIndex(), false
	left := a.snapshotWaiters[:0]
	for _, w := range a.snapshotWaiters {
		if stored >= w.from {
			w.done <- nil
			continue
		}
		left = append(left, w)
		wanted = wanted || a.index >= w.from
	}
	a.snapshotWaiters = left
	return wanted
}

// noteSnapshot handles the result of writing a snapshot.
func (a *applier) noteSnapshot(r *snapshotResult) {
	a.snapshots.busy = false
	if errors.Is(r.err, ErrStopped) {
		return
	}
	if r.err != nil {
		// The log still has all entries. The next snapshot is due after the usual number of them.
		a.s.storage.requested.Store(0)
		a.s.log.Error("snapshot or its cleanup failed", "index", r.index, "err", r.err,
			"todo", diskHint(r.err))
		for _, w := range a.snapshotWaiters {
			w.done <- fmt.Errorf("take a snapshot at index %d: %w", r.index, r.err)
		}
		a.snapshotWaiters = nil
		return
	}
	a.snapshots.size = uint64(r.size)
}

// writeSnapshot makes a snapshot durable. Then it deletes what the snapshot replaces, in memory and on disk.
func (s *Store) writeSnapshot(meta codec.SnapshotMeta, conf *raftpb.ConfState, snap *cluster.Snapshot) (int64, error) {
	size, err := s.writeSnapshotFile(meta, snap)
	if err != nil {
		return size, err
	}
	if err := s.at(SnapshotWritten); err != nil {
		return size, err
	}
	work := appendWork{
		snapshot: &raftpb.SnapshotMetadata{ConfState: conf, Index: proto.Uint64(meta.Index),
			Term: proto.Uint64(meta.Term)},
		recorded: make(chan error, 1),
	}
	s.appends.push(work)
	select {
	case err := <-work.recorded:
		if err != nil {
			return size, err // the appender stops the store
		}
	case <-s.appendsDone:
		return size, ErrStopped
	}
	if err := s.at(SnapshotRecorded); err != nil {
		return size, err
	}
	s.snapshotMu.Lock()
	defer s.snapshotMu.Unlock()
	if s.snapshotIndex() >= meta.Index {
		return size, nil // the leader sent a newer snapshot meanwhile; the next DeleteOld deletes this file
	}
	if _, err := s.storage.CreateSnapshot(meta.Index, conf, nil); err != nil {
		return size, fmt.Errorf("record the snapshot: %w; %w", err, errBug)
	}
	s.log.Debug("snapshot written", "index", meta.Index, "bytes", size)
	if err := s.compact(meta.Index); err != nil {
		return size, err
	}
	return size, s.disk.DeleteOld(meta.Index, s.keepSnapshots.Load())
}

func (s *Store) writeSnapshotFile(meta codec.SnapshotMeta, snap *cluster.Snapshot) (size int64, err error) {
	f, err := s.disk.CreateSnapshot(meta.Term, meta.Index)
	if err != nil {
		return 0, err
	}
	put := func(chunk []byte, last bool) error {
		if s.hasFailed() {
			return ErrStopped
		}
		return f.Put(chunk, last)
	}
	if err := codec.EncodeSnapshot(meta, snap, put); err != nil {
		return 0, errors.Join(err, f.Abort())
	}
	return f.Size(), f.Commit()
}

// compact removes entries before the snapshot from memory, except the latest ones, which a follower that is a little
// behind may need. While a snapshot is on its way to a follower nothing is removed: the follower will need all entries
// after it.
func (s *Store) compact(index uint64) error {
	if s.snapshotsSending.Load() > 0 {
		return nil
	}
	first, err := s.storage.FirstIndex()
	if err != nil {
		return fmt.Errorf("find the first entry of the raft log: %w; %w", err, errBug)
	}
	keep := s.keepEntries.Load()
	if index <= keep || index-keep < first {
		return s.compactBytes(first, index)
	}
	return s.compactBytes(index-keep, index)
}

// compactBytes keeps the entries from first to index, but no more than maxKeptBytes of them.
func (s *Store) compactBytes(first, index uint64) error {
	oldest, err := s.storage.FirstIndex()
	if err != nil {
		return fmt.Errorf("find the first entry of the raft log: %w; %w", err, errBug)
	}
	if index < oldest {
		return nil
	}
	first = max(first, oldest)
	entries, err := s.storage.Entries(first, index+1, noLimit)
	if err != nil {
		return fmt.Errorf("read entries of the raft log: %w; %w", err, errBug)
	}
	kept := 0
	last := first - 1 // of the entries to remove
	for _, e := range slices.Backward(entries) {
		if kept += len(e.Data); kept > maxKeptBytes {
			last = e.GetIndex()
			break
		}
	}
	if err := s.storage.Compact(last); err != nil && !errors.Is(err, raft.ErrCompacted) {
		return fmt.Errorf("compact the raft log: %w; %w", err, errBug)
	}
	return nil
}

const noLimit = ^uint64(0)
