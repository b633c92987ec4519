package raftstore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	crand "crypto/rand"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"golang.org/x/sync/semaphore"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
	"github.com/miniswarm/miniswarm/raftstore/internal/disk"
)

// Store is one member's replica of the tables. All methods may be called concurrently. Those that write, or read
// through the leader, work only while Run runs.
type Store struct {
	cfg  Config
	log  *slog.Logger
	self uint64 // this member's raft id
	disk *disk.Dir
	// storage is the part of the log that raft reads, in memory.
	storage *raftStorage
	view    *view
	inbox   *inbox
	appends *queue[appendWork]
	applies *queue[applyWork]
	// applier is used by Open, then by its goroutine.
	applier *applier
	node    *raft.RawNode // belongs to the raft loop once Run runs

	// boot is a random number that identifies this run of the member.
	boot    uint64
	seq     atomic.Uint64 // of the latest proposal
	pending pendingProposals
	// proposalBytes limits the size of the proposals that wait for their result.
	proposalBytes *semaphore.Weighted

	committed atomic.Uint64
	reachable atomic.Pointer[map[uint64]bool]
	// leaderSeen is when this member last led, or heard from the leader; nil before the first time.
	leaderSeen atomic.Pointer[time.Time]
	// termBegan is when this member saw the present term begin; nil if that was before its start.
	termBegan atomic.Pointer[time.Time]
	appending atomic.Bool // the appender waits for the disk

	streams   incomingStreams
	addresses peerAddresses
	// snapshotsSending counts snapshots on the way to followers. The log in memory is kept for them.
	snapshotsSending atomic.Int32
	sendFailures     sync.Map // of *pacing.Failure by raft id: snapshots that could not be sent
	// keepEntries and keepSnapshots follow the cluster's settings; see raftsettings.go.
	keepEntries, keepSnapshots atomic.Uint64
	// snapshotMu prevents that snapshots are written and installed at the same time.
	snapshotMu sync.Mutex

	started  atomic.Bool
	failOnce sync.Once
	failed   chan struct{}
	failure  error // why failed was closed
	// loopDone, appendsDone and appliesDone are closed when the raft loop, the appender and the applier have ended.
	loopDone, appendsDone, appliesDone chan struct{}
	done                               chan struct{} // closed when Run has ended
}

// Open reads the store in cfg.Dir, or creates it: with Bootstrap as the only member of a new group, otherwise as the
// empty store of the member cfg.RaftID, which the leader will fill. Errors about damaged files name the file and the
// offset.
//
// The store works when Run runs. A store that is never run must be closed.
func Open(cfg Config) (*Store, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("load the cluster's data: %w", err)
	}
	sealer, err := disk.NewSealer(cfg.Key, cfg.OlderKeys...)
	if err != nil {
		return nil, fmt.Errorf("load the cluster's data: %w", err)
	}
	s := &Store{
		cfg:           cfg,
		log:           cfg.Logger,
		inbox:         newInbox(),
		appends:       newQueue[appendWork](),
		applies:       newQueue[applyWork](),
		boot:          randomUint64(),
		proposalBytes: semaphore.NewWeighted(maxProposalBytes),
		failed:        make(chan struct{}),
		loopDone:      make(chan struct{}),
		appendsDone:   make(chan struct{}),
		appliesDone:   make(chan struct{}),
		done:          make(chan struct{}),
	}
	if err := s.openDir(sealer); err != nil {
		return nil, fmt.Errorf("load the cluster's data: %w", err)
	}
	if err := s.newRaftNode(); err != nil {
		return nil, errors.Join(fmt.Errorf("load the cluster's data: %w", err), s.disk.Close())
	}
	return s, nil
}

// openDir opens or creates the directory and loads its content into s.storage and s.applier.
func (s *Store) openDir(sealer *disk.Sealer) error {
	if !disk.Exists(s.cfg.Dir) {
		if err := s.createDir(sealer); err != nil {
			return err
		}
	}
	d, l, err := disk.Open(s.cfg.Dir, sealer, s.log)
	if err != nil {
		return err
	}
	if s.cfg.Bootstrap && l.Empty() {
		// The directory is new, or a crash came between its creation and the bootstrap.
		self := protocol.Member{RaftID: d.ID.RaftID, NodeID: d.ID.NodeID, Addr: s.cfg.Addr}
		meta := codec.SnapshotMeta{Index: 1, Term: 1, Members: []protocol.Member{self}}
		err := d.Bootstrap(meta, confState(meta.Members), cluster.NewState().Snapshot())
		if err := errors.Join(err, d.Close()); err != nil {
			return err
		}
		if d, l, err = disk.Open(s.cfg.Dir, sealer, s.log); err != nil {
			return err
		}
	}
	if err := s.load(d, l); err != nil {
		return errors.Join(err, d.Close())
	}
	return nil
}

func (s *Store) createDir(sealer *disk.Sealer) error {
	id := disk.Identity{RaftID: s.cfg.RaftID, NodeID: s.cfg.NodeID, ClusterID: s.cfg.ClusterID}
	if id.RaftID == 0 && s.cfg.Bootstrap {
		id.RaftID = newRaftID()
	}
	if id.RaftID == 0 {
		return fmt.Errorf("directory %s does not contain this manager's copy of the cluster's data. %s",
			s.cfg.Dir, disk.DamageHint)
	}
	d, err := disk.Create(s.cfg.Dir, id, sealer, s.log)
	if err != nil {
		return err
	}
	return d.Close()
}

func (s *Store) load(d *disk.Dir, l *disk.Log) error {
	if s.cfg.RaftID != 0 && s.cfg.RaftID != d.ID.RaftID {
		return fmt.Errorf("the data in %s is left over from when this node was a manager before; "+
			"run 'miniswarm leave --force' here, which deletes this data, and join again", s.cfg.Dir)
	}
	if s.cfg.NodeID != d.ID.NodeID {
		return fmt.Errorf("the data in %s belongs to node %s, not to %s: "+
			"the state directory mixes files of two nodes, perhaps after a copy or a restore. %s",
			s.cfg.Dir, d.ID.NodeID, s.cfg.NodeID, disk.DamageHint)
	}
	if s.cfg.ClusterID != "" && d.ID.ClusterID != "" && s.cfg.ClusterID != d.ID.ClusterID {
		return fmt.Errorf("the data in %s belongs to cluster %s, not to %s: "+
			"the state directory mixes files of two clusters, perhaps after a copy or a restore. %s",
			s.cfg.Dir, d.ID.ClusterID, s.cfg.ClusterID, disk.DamageHint)
	}
	s.disk, s.self = d, d.ID.RaftID
	d.OnSync = s.cfg.Timings.Sync
	state, meta := cluster.NewState(), codec.SnapshotMeta{Members: s.cfg.Peers}
	if index := l.Snapshot.GetIndex(); index > 0 {
		var err error
		if meta, state, err = d.LoadSnapshot(l.Snapshot.GetTerm(), index); err != nil {
			return err
		}
	}
	conf := l.Snapshot.GetConfState()
	memory, err := l.Storage(conf)
	if err != nil {
		return err
	}
	requestSnapshot := func() { s.applies.push(applyWork{snapshotWanted: true}) }
	s.storage = &raftStorage{MemoryStorage: memory, requestSnapshot: requestSnapshot}
	s.applier = newApplier(s, state, meta, raftpb.EnsureConfState(conf))
	if index := l.Snapshot.GetIndex(); index > 0 {
		return d.DeleteOld(index, s.keepSnapshots.Load())
	}
	return nil
}

// newRaftNode creates the raft node and the view.
func (s *Store) newRaftNode() error {
	a := s.applier
	s.view = newView(a.snapshot, a.index, a.term, a.membership())
	node, err := raft.NewRawNode(&raft.Config{
		ID:                        s.self,
		ElectionTick:              s.cfg.ElectionTicks,
		HeartbeatTick:             s.cfg.HeartbeatTicks,
		Storage:                   s.storage,
		Applied:                   a.index,
		AsyncStorageWrites:        true,
		MaxSizePerMsg:             maxMessageBytes,
		MaxCommittedSizePerReady:  maxApplyBytes,
		MaxInflightMsgs:           maxInflightMsgs,
		MaxInflightBytes:          maxInflightBytes,
		CheckQuorum:               true,
		PreVote:                   true,
		DisableProposalForwarding: true,
		StepDownOnRemoval:         true,
		Logger:                    raftLogger{s.log},
	})
	if err != nil {
		return fmt.Errorf("start raft: %w; %w", err, errBug)
	}
	s.node = node
	return nil
}

func randomUint64() uint64 {
	var b [8]byte
	crand.Read(b[:]) // never fails: the runtime ends the program when the system has no randomness
	return binary.BigEndian.Uint64(b[:])
}

// newRaftID draws a raft id that was never used before: 63 random bits, above 0, as in Swarm.
func newRaftID() uint64 { return randomUint64()>>1 + 1 }

// Run works until ctx is done, and then returns nil, or until the store cannot continue, and then returns the error. It
// may be called once.
//
// It stops in this order. A leader transfers leadership to the member with the longest log, so that the others need no
// election; it refuses new writes meanwhile. The raft loop ends. Appender and applier finish the work that raft has
// handed out, and writers get their results. Then the connections end and the log is closed. All calls that still wait
// return [ErrStopped].
func (s *Store) Run(ctx context.Context) error {
	if !s.started.CompareAndSwap(false, true) {
		return errors.New("the raft store was started twice; this is a bug in miniswarm, please report it")
	}
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	s.cfg.Transport.Attach(s)
	s.addresses.follow(s, s.view.membership(), s.applier.index > 0)
	var transport, workers sync.WaitGroup
	transport.Go(func() {
		if err := s.cfg.Transport.Run(background); err != nil {
			s.fail(fmt.Errorf("run the transport between managers: %w; %w", err, errBug))
		}
	})
	workers.Go(s.runAppender)
	workers.Go(s.runApplier)

	newLoop(s).run(ctx)

	close(s.loopDone)
	s.appends.wake.Send()
	s.applies.wake.Send()
	workers.Wait()
	s.streams.close()
	stop()
	transport.Wait()
	err := s.closeDir(ctx)
	stopped := ErrStopped
	if err != nil {
		stopped = fmt.Errorf("%w: %w", ErrStopped, err)
	}
	s.view.stop(stopped)
	close(s.done)
	return err
}

// closeDir closes the log and returns the result of Run.
func (s *Store) closeDir(ctx context.Context) error {
	if s.crashed(ctx) {
		if s.cfg.Hooks.Crashed != nil {
			s.cfg.Hooks.Crashed()
		}
		return errors.Join(ErrCrash, s.disk.Close())
	}
	err := s.disk.Close()
	if s.hasFailed() {
		// An error of Close is only a consequence. The caller says that the store has stopped.
		return s.failure
	}
	if err != nil {
		return fmt.Errorf("cannot close this manager's copy of the cluster's data: %w", err)
	}
	return nil
}

// fail stops the store because of an error after which it cannot continue.
func (s *Store) fail(err error) {
	s.failOnce.Do(func() {
		s.failure = err
		close(s.failed)
	})
}

func (s *Store) hasFailed() bool {
	select {
	case <-s.failed:
		return true
	default:
		return false
	}
}

// Close releases a store that was opened and never run. After Run it does nothing.
func (s *Store) Close() error {
	if !s.started.CompareAndSwap(false, true) {
		return nil
	}
	s.view.stop(ErrStopped)
	close(s.loopDone)
	close(s.done)
	return s.disk.Close()
}
