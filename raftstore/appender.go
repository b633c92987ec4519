package raftstore

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// The appender is the goroutine that writes the write-ahead log, so that the raft loop never waits for the disk. It
// handles etcd raft's asynchronous storage messages: each has entries to persist, and responses that may be sent only
// afterwards. s.at calls a test hook for fault injection (hooks.go).

// appendWork is one request to the appender. Exactly one of m, snapshot and key is set.
type appendWork struct {
	// m has the entries and the hard state that raft wants to be written.
	m *raftpb.Message

	// snapshot is a snapshot of this member to record in the log. It goes through the appender because a snapshot is
	// valid only when the log says that its entries were committed, which raft has handed out before.
	snapshot *raftpb.SnapshotMetadata
	recorded chan error

	// key is the key to encrypt with from now on. It goes through the appender so that the last entry under the old key
	// is known.
	key     []byte
	rekeyed chan rekeyResult
}

// runAppender writes to the log what raft hands out, in order. Everything that has arrived while the disk was busy is
// written with one sync, and the responses leave only after that. Any error stops the store: after a failed sync the
// content of the disk is unknown, so a retry could confirm data that is not there.
func (s *Store) runAppender() {
	defer close(s.appendsDone)
	for {
		select {
		case <-s.appends.wake:
		case <-s.failed:
			return
		case <-s.loopDone:
		}
		if err := s.append(s.appends.take()); errors.Is(err, ErrStopped) {
			return // while a snapshot was being installed; the next start completes that
		} else if err != nil {
			s.fail(err)
			return
		}
		select {
		case <-s.loopDone:
			if s.appends.len() == 0 {
				return
			}
			s.appends.wake.Send()
		default:
		}
	}
}

// append processes a batch. It writes consecutive messages of raft together.
func (s *Store) append(batch []appendWork) error {
	s.appending.Store(true)
	defer s.appending.Store(false)
	var msgs []*raftpb.Message
	flush := func() error {
		if len(msgs) == 0 {
			return nil
		}
		defer func() { msgs = nil }()
		return s.write(msgs)
	}
	for _, w := range batch {
		switch {
		case w.snapshot != nil:
			if err := flush(); err != nil {
				return err
			}
			err := s.disk.RecordSnapshot(w.snapshot)
			w.recorded <- err
			if err != nil {
				return err
			}
		case w.key != nil:
			if err := flush(); err != nil {
				return err
			}
			w.rekeyed <- s.useKey(w.key)
		case w.m.Snapshot != nil:
			// The snapshot replaces everything before it.
			if err := flush(); err != nil {
				return err
			}
			if err := s.write([]*raftpb.Message{w.m}); err != nil {
				return err
			}
		default:
			msgs = append(msgs, w.m)
		}
	}
	return flush()
}

// write saves the entries and the latest hard state of some messages, then delivers their responses.
func (s *Store) write(batch []*raftpb.Message) error {
	var state *raftpb.HardState
	var entries []*raftpb.Entry
	var writes int
	for _, m := range batch {
		if m.Term != nil {
			state = &raftpb.HardState{
				Term:   proto.Uint64(m.GetTerm()),
				Vote:   proto.Uint64(m.GetVote()),
				Commit: proto.Uint64(m.GetCommit()),
			}
		}
		if len(m.Entries) > 0 {
			writes++
			entries = append(entries, m.Entries...)
		}
	}
	if err := s.at(Append); err != nil {
		return fmt.Errorf("append to the write-ahead log in %s: %w", s.cfg.Dir, err)
	}
	if snap := batch[0].Snapshot; snap != nil {
		if err := s.install(snap, state, entries); err != nil {
			return err
		}
	} else if err := s.disk.Save(state, entries); err != nil {
		return err
	}
	if err := s.at(Appended); err != nil {
		return fmt.Errorf("append to the write-ahead log in %s: %w", s.cfg.Dir, err)
	}
	if state != nil {
		if err := s.storage.SetHardState(state); err != nil {
			return fmt.Errorf("save the raft state: %w; %w", err, errBug)
		}
	}
	return s.respond(batch, writes)
}

// respond adds the written entries to the memory of raft and delivers the responses of the messages. writes is the
// number of messages with entries.
func (s *Store) respond(batch []*raftpb.Message, writes int) error {
	var toSelf, toPeers []*raftpb.Message
	for _, m := range batch {
		if err := s.storage.Append(m.Entries); err != nil {
			return fmt.Errorf("append raft entries: %w; %w", err, errBug)
		}
		for _, r := range m.Responses {
			if r.GetTo() == s.self {
				toSelf = append(toSelf, r)
			} else {
				toPeers = appendResponse(toPeers, r)
			}
		}
	}
	if len(toPeers) > 0 {
		s.cfg.Transport.Send(toPeers)
	}
	if len(toSelf) > 0 || writes > 0 {
		s.inbox.put(func(in *inboxItems) {
			in.local = append(in.local, toSelf...)
			in.appended += writes
		})
	}
	return nil
}

// appendResponse adds r to out. It replaces the previous response if r says more: an acknowledgement covers all entries
// up to its index.
func appendResponse(out []*raftpb.Message, r *raftpb.Message) []*raftpb.Message {
	if n := len(out); n > 0 && isAcknowledgement(r) && isAcknowledgement(out[n-1]) &&
		r.GetTo() == out[n-1].GetTo() && r.GetTerm() == out[n-1].GetTerm() && r.GetIndex() >= out[n-1].GetIndex() {
		out[n-1] = r
		return out
	}
	return append(out, r)
}

func isAcknowledgement(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgAppResp && !m.GetReject()
}

// install replaces the log and the tables by a snapshot from the leader, whose file is on disk already. The record of
// the snapshot and the hard state, which make the snapshot valid, are durable before anything older is deleted.
func (s *Store) install(snap *raftpb.Snapshot, state *raftpb.HardState, entries []*raftpb.Entry) error {
	s.snapshotMu.Lock()
	defer s.snapshotMu.Unlock()
	meta := snap.GetMetadata()
	// The file may have been sealed with a key that was replaced meanwhile.
	if err := s.disk.ResealSnapshot(meta.GetTerm(), meta.GetIndex()); err != nil {
		return err
	}
	if err := s.disk.RecordSnapshot(meta); err != nil {
		return err
	}
	if err := s.disk.Save(state, entries); err != nil {
		return err
	}
	// The log delays a hard state in which only the committed index has changed. Here it must be durable, because the
	// record of the snapshot is valid only with it.
	if err := s.disk.Sync(); err != nil {
		return err
	}
	if err := s.storage.ApplySnapshot(snap); err != nil && !errors.Is(err, raft.ErrSnapOutOfDate) {
		return fmt.Errorf("apply the leader's snapshot: %w; %w", err, errBug)
	}
	// The tables must be replaced before raft gets the response: then raft counts the snapshot as applied.
	restored := make(chan struct{})
	s.applies.push(applyWork{restore: meta, restored: restored})
	select {
	case <-restored:
		return nil
	case <-s.appliesDone:
		return ErrStopped
	}
}
