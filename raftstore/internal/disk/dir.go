package disk

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
)

// Dir is the open Raft directory of one manager: etcd's write-ahead log in wal/, and the snapshots in snap/. Its sealer
// encrypts entries and snapshots.
type Dir struct {
	// ID says whose directory this is.
	ID Identity
	// OnSync, if not nil, is called after each write of entries with the time that it took.
	OnSync func(time.Duration)

	path   string
	sealer *Sealer
	log    *slog.Logger
	wal    *wal.WAL
}

// Identity is written at the start of each segment of the log.
type Identity struct {
	Format    int
	RaftID    uint64
	NodeID    string
	ClusterID string `json:",omitempty"`
}

const format = 1

func walDir(path string) string  { return filepath.Join(path, "wal") }
func snapDir(path string) string { return filepath.Join(path, "snap") }

// Exists reports whether path holds the directory of a member.
func Exists(path string) bool { return wal.Exist(walDir(path)) }

// Create makes an empty directory at path.
func Create(path string, id Identity, sealer *Sealer, log *slog.Logger) (*Dir, error) {
	id.Format = format
	if err := safefile.MkdirAll(snapDir(path), 0o700); err != nil {
		return nil, fmt.Errorf("create store: %w", err)
	}
	meta, _ := json.Marshal(id) // strings and numbers cannot fail
	w, err := wal.Create(walLogger(log), walDir(path), meta)
	if err != nil {
		return nil, fmt.Errorf("create write-ahead log %s: %w", walDir(path), err)
	}
	return &Dir{path: path, sealer: sealer, log: log, wal: w, ID: id}, nil
}

// Bootstrap writes the first snapshot of a new group, whose only member is this one. Members that join later begin with
// a snapshot too, from which they learn the members and their addresses.
func (d *Dir) Bootstrap(meta codec.SnapshotMeta, conf *raftpb.ConfState, snap *cluster.Snapshot) error {
	f, err := d.CreateSnapshot(meta.Term, meta.Index)
	if err != nil {
		return err
	}
	if err := codec.EncodeSnapshot(meta, snap, f.Put); err != nil {
		return errors.Join(err, f.Abort())
	}
	if err := f.Commit(); err != nil {
		return err
	}
	record := &raftpb.SnapshotMetadata{ConfState: conf, Index: proto.Uint64(meta.Index), Term: proto.Uint64(meta.Term)}
	if err := d.RecordSnapshot(record); err != nil {
		return err
	}
	state := &raftpb.HardState{Term: proto.Uint64(meta.Term), Vote: proto.Uint64(0), Commit: proto.Uint64(meta.Index)}
	return d.Save(state, nil)
}

// Save writes state and entries and returns when they are durable. They replace entries that were saved with the same
// index or a higher one. After an error the Dir must not be used any more: the content of the disk is unknown.
func (d *Dir) Save(state *raftpb.HardState, entries []*raftpb.Entry) error {
	sealed := make([]*raftpb.Entry, len(entries))
	for i, e := range entries {
		sealed[i] = e
		if len(e.Data) > 0 {
			data := d.sealer.seal(e.Data, additionalData(entryRecord, e.GetTerm(), e.GetIndex()))
			sealed[i] = &raftpb.Entry{Term: e.Term, Index: e.Index, Type: e.Type, Data: data}
		}
	}
	if len(entries) > 0 && d.OnSync != nil {
		begin := time.Now()
		defer func() { d.OnSync(time.Since(begin)) }()
	}
	return d.logError(d.wal.Save(state, sealed))
}

// Sync makes durable what Save has left in memory: a hard state in which only the committed index has changed.
func (d *Dir) Sync() error { return d.logError(d.wal.Sync()) }

// RecordSnapshot writes to the log that the file of the snapshot is on disk. From now on the snapshot is valid.
func (d *Dir) RecordSnapshot(meta *raftpb.SnapshotMetadata) error {
	return d.logError(d.wal.SaveSnapshot(&walpb.Snapshot{
		Index:     proto.Uint64(meta.GetIndex()),
		Term:      proto.Uint64(meta.GetTerm()),
		ConfState: meta.GetConfState(),
	}))
}

// logError adds the path of the log to err; nil stays nil.
func (d *Dir) logError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("write to write-ahead log %s: %w", walDir(d.path), err)
}

// UseKey encrypts with another key from now on. The former keys still decrypt older records; see [Dir.ResealSnapshot].
func (d *Dir) UseKey(key []byte) error { return d.sealer.use(key) }

// Close closes the log.
func (d *Dir) Close() error {
	if err := d.wal.Close(); err != nil {
		return fmt.Errorf("close write-ahead log %s: %w", walDir(d.path), err)
	}
	return nil
}
