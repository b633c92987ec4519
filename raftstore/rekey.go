package raftstore

import (
	"context"
	"fmt"
)

// Autolock uses Rekey to replace the key that encrypts a manager's Raft data.

// Rekey encrypts everything with another key from now on. It returns when no file in Dir needs an older key any more: a
// new snapshot has replaced the entries under the old keys. After an error Rekey may be called again. Until it has
// succeeded once, opening the store needs the older keys too. It works only while Run runs.
func (s *Store) Rekey(ctx context.Context, key []byte) error {
	if err := s.rekey(ctx, key); err != nil {
		return fmt.Errorf("change the encryption key of this manager's data: %w", err)
	}
	return nil
}

func (s *Store) rekey(ctx context.Context, key []byte) error {
	work := appendWork{key: key, rekeyed: make(chan rekeyResult, 1)}
	s.appends.push(work)
	waiter := &snapshotWaiter{done: make(chan error, 1)}
	select {
	case r := <-work.rekeyed:
		if r.err != nil {
			return r.err
		}
		waiter.from = r.last
	case <-s.appendsDone:
		return ErrStopped
	case <-ctx.Done():
		return causeOf(ctx)
	}
	s.applies.push(applyWork{snapshotWaiter: waiter})
	select {
	case err := <-waiter.done:
		if err != nil {
			return err
		}
	case <-s.appliesDone:
		return ErrStopped
	case <-ctx.Done():
		return causeOf(ctx)
	}
	s.snapshotMu.Lock()
	defer s.snapshotMu.Unlock()
	snap, err := s.storage.MemoryStorage.Snapshot()
	if err != nil {
		return fmt.Errorf("read the last snapshot: %w", err)
	}
	at := snap.GetMetadata()
	if err := s.disk.ResealSnapshot(at.GetTerm(), at.GetIndex()); err != nil {
		return err
	}
	return s.disk.DeleteOld(at.GetIndex(), 0)
}

// rekeyResult is the appender's response to a new key.
type rekeyResult struct {
	last uint64 // the index of the last entry under an older key
	err  error
}

// useKey is called by the appender between two writes.
func (s *Store) useKey(key []byte) rekeyResult {
	if err := s.disk.UseKey(key); err != nil {
		return rekeyResult{err: err}
	}
	last, err := s.storage.LastIndex()
	return rekeyResult{last, err}
}
