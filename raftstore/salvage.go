package raftstore

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
	"github.com/miniswarm/miniswarm/raftstore/internal/disk"
)

// Recovery from a lost quorum starts here: Salvage reads one manager's Raft data from disk, without the other managers.

// Salvaged is everything that one member knows of its group. [CreateGroup] makes a new group of it.
type Salvaged struct {
	// State has the tables. They belong to the owner of the Salvaged.
	State *cluster.State
	// NodeID and RaftID are the member's. They are zero after [ReadExport].
	NodeID string
	RaftID uint64
	// Index and Term are those of the last entry in State. Committed is the last index that the member knew to be
	// committed. Entries between Committed and Index may be acknowledged too: followers hear of a commit after the
	// writer.
	Index, Term, Committed uint64
	// Members are the members of the group in the order of their raft ids, Removed the raft ids of former members.
	Members []protocol.Member
	Removed []uint64

	lastTxn time.Time // of the log after the snapshot
}

// LastChange returns when the state last changed, by the clock of the leader at that time. It is zero if there are no
// objects. Only the log shows removals: a snapshot or an export has just the times of its objects.
func (s *Salvaged) LastChange() (last time.Time) {
	last = s.lastTxn
	snap := s.State.Snapshot()
	for _, k := range cluster.Kinds() {
		for o := range snap.Objects(k) {
			if at := o.ObjectMeta().UpdatedAt; at.After(last) {
				last = at
			}
		}
	}
	return last
}

// salvageTries limits how often Salvage reads a store whose damage looks different each time.
const salvageTries = 20

// Salvage reads the store in dir up to the last complete entry of its log, committed or not. It changes nothing on
// disk. A store may run there meanwhile: then Salvage shows what it would return if the store ended now. It ignores a
// record that a crash has torn. Any other damage is an error that names file and offset.
//
// Uncommitted entries count, because one member cannot know which of its last entries a majority has. An entry that was
// not committed has no response yet, or one of unknown outcome, so applying it is allowed. An entry that was committed
// may be acknowledged, and must not be lost.
//
// older are former keys that may still be needed; see [Config].
func Salvage(dir string, key []byte, log *slog.Logger, older ...[]byte) (*Salvaged, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	sealer, err := disk.NewSealer(key, older...)
	if err != nil {
		return nil, fmt.Errorf("cannot read this manager's cluster data: %w", err)
	}
	if !disk.Exists(dir) {
		return nil, fmt.Errorf("cannot read this manager's cluster data: directory %s contains no raft data; "+
			"recover on another manager, or from a backup with 'miniswarm recover --from FILE'", dir)
	}
	s, err := salvage(dir, sealer, log)
	// A running store can show torn records, and files that disappear, but hardly the same ones twice. Real damage does
	// not change.
	for last, tries := "", 1; err != nil && err.Error() != last && tries < salvageTries; tries++ {
		last = err.Error()
		s, err = salvage(dir, sealer, log)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read this manager's cluster data: %w", err)
	}
	return s, nil
}

func salvage(dir string, sealer *disk.Sealer, log *slog.Logger) (*Salvaged, error) {
	d, l, err := disk.Read(dir, sealer, log)
	if err != nil {
		return nil, err
	}
	s := &Salvaged{
		State:     cluster.NewState(),
		NodeID:    d.ID.NodeID,
		RaftID:    d.ID.RaftID,
		Index:     l.Snapshot.GetIndex(),
		Term:      l.Snapshot.GetTerm(),
		Committed: max(l.State.GetCommit(), l.Snapshot.GetIndex()),
	}
	var meta codec.SnapshotMeta
	if s.Index > 0 {
		if meta, s.State, err = d.LoadSnapshot(s.Term, s.Index); err != nil {
			return nil, err
		}
	}
	members := map[uint64]protocol.Member{}
	for _, m := range meta.Members {
		members[m.RaftID] = m
	}
	s.Removed = meta.Removed
	pool := codec.NewInternPool()
	for _, e := range l.Entries {
		if err := s.apply(e, members, pool); err != nil {
			err = fmt.Errorf("apply the write-ahead log in %s: entry %d of term %d: %w",
				dir, e.GetIndex(), e.GetTerm(), err)
			if _, ok := errors.AsType[*codec.VersionError](err); ok { // it has its own hint
				return nil, err
			}
			return nil, fmt.Errorf("%w; to use other data, run 'miniswarm recover' on another manager, "+
				"or 'miniswarm recover --from BACKUP'", err)
		}
	}
	byRaftID := func(a, b protocol.Member) int { return cmp.Compare(a.RaftID, b.RaftID) }
	s.Members = slices.SortedFunc(maps.Values(members), byRaftID)
	return s, nil
}

func (s *Salvaged) apply(e *raftpb.Entry, members map[uint64]protocol.Member, pool *codec.InternPool) error {
	s.Index, s.Term = e.GetIndex(), e.GetTerm()
	if e.GetType() != raftpb.EntryNormal {
		_, change, err := decodeConf(e)
		if err == nil {
			s.Removed = change.apply(members, s.Removed)
		}
		return err
	}
	if len(e.Data) == 0 {
		return nil
	}
	_, txn, err := codec.DecodeEntry(e.Data, pool)
	if err != nil {
		return err
	}
	txn.OwnTasks = true
	_, err = s.State.Apply(txn, e.GetIndex())
	if _, refused := errors.AsType[*cluster.TxnError](err); refused {
		return nil // every member refuses this transaction
	}
	if txn.Time.After(s.lastTxn) {
		s.lastTxn = txn.Time
	}
	return err
}
