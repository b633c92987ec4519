package disk

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"
)

// This file reads a manager's write-ahead log, at startup or for a recovery. A torn record, which a crash left half
// written at the end, was never acknowledged and may be cut off. Any other damage is an error, because acknowledged
// writes may be lost. tornwrite.go tells the two apart. The log consists of files called segments.

// Log is the content of a write-ahead log from the newest snapshot on.
type Log struct {
	State *raftpb.HardState
	// Entries are those after the snapshot, with their data decrypted.
	Entries []*raftpb.Entry
	// Snapshot is the newest valid one. Its index is 0 if there is none yet.
	Snapshot *walpb.Snapshot
}

// Empty reports whether nothing was ever written: no snapshot, no entry and no vote.
func (l *Log) Empty() bool {
	return l.Snapshot.GetIndex() == 0 && len(l.Entries) == 0 && raft.IsEmptyHardState(l.State)
}

// Storage returns the log as raft reads it. conf has the members at the snapshot.
func (l *Log) Storage(conf *raftpb.ConfState) (*raft.MemoryStorage, error) {
	ms := raft.NewMemoryStorage()
	if l.Snapshot.GetIndex() > 0 {
		err := ms.ApplySnapshot(&raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
			ConfState: conf,
			Index:     proto.Uint64(l.Snapshot.GetIndex()),
			Term:      proto.Uint64(l.Snapshot.GetTerm()),
		}})
		if err != nil {
			return nil, err
		}
	}
	if !raft.IsEmptyHardState(l.State) {
		if err := ms.SetHardState(l.State); err != nil {
			return nil, err
		}
	}
	return ms, ms.Append(l.Entries)
}

// Open opens the directory at path and reads its log. It cuts off a record that a crash has torn.
func Open(path string, sealer *Sealer, log *slog.Logger) (*Dir, *Log, error) {
	d := &Dir{path: path, sealer: sealer, log: log}
	if err := removeUnfinished(snapDir(path)); err != nil {
		return nil, nil, err
	}
	if err := d.checkEnd(); err != nil {
		return nil, nil, err
	}
	l, err := d.replay(wal.Open)
	if errors.Is(err, io.ErrUnexpectedEOF) && d.hasTornEnd() {
		log.Warn("discarding unfinished write of cluster data", "dir", walDir(path), "err", err,
			"todo", "nothing: this is normal after a crash or a power failure")
		if !wal.Repair(walLogger(log), walDir(path)) {
			return nil, nil, fmt.Errorf("repair write-ahead log: %w", d.locateDamage(err))
		}
		l, err = d.replay(wal.Open)
	}
	if errors.Is(err, fileutil.ErrLocked) {
		return nil, nil, fmt.Errorf("another process uses %s (%w); stop it, or give each daemon its own --state-dir",
			path, fileutil.ErrLocked) // err has the names of etcd's functions, too
	}
	if err != nil {
		return nil, nil, fmt.Errorf("open write-ahead log: %w", d.locateDamage(err))
	}
	if err := d.openEntries(l); err != nil {
		return nil, nil, errors.Join(err, d.wal.Close())
	}
	d.deleteRepairCopies()
	return d, l, nil
}

// Read reads the log in the directory at path and changes nothing on disk. A store may run there meanwhile; then Read
// can see a record that is being written, and should be tried again after an error. The returned Dir only loads
// snapshots.
func Read(path string, sealer *Sealer, log *slog.Logger) (*Dir, *Log, error) {
	d := &Dir{path: path, sealer: sealer, log: log}
	l, err := d.replay(wal.OpenForRead)
	if err != nil {
		return nil, nil, d.locateDamage(err)
	}
	_ = d.wal.Close() // nothing was written, so there is nothing to lose
	if err := d.checkSegments(); err != nil {
		return nil, nil, err
	}
	if err := d.openEntries(l); err != nil {
		return nil, nil, err
	}
	return d, l, nil
}

// replay opens the log with open, which leaves it ready to append if it may, and reads it.
func (d *Dir) replay(open func(*zap.Logger, string, *walpb.Snapshot) (*wal.WAL, error)) (*Log, error) {
	snaps, err := wal.ValidSnapshotEntries(walLogger(d.log), walDir(d.path))
	if err != nil {
		return nil, err
	}
	l := &Log{Snapshot: &walpb.Snapshot{}}
	if len(snaps) > 0 {
		byIndex := func(a, b *walpb.Snapshot) int { return cmp.Compare(a.GetIndex(), b.GetIndex()) }
		l.Snapshot = slices.MaxFunc(snaps, byIndex)
	}
	w, err := open(walLogger(d.log), walDir(d.path), l.Snapshot)
	if err != nil {
		return nil, err
	}
	var meta []byte
	meta, l.State, l.Entries, err = w.ReadAll()
	if err != nil {
		_ = w.Close() // may fail for the same reason; the first error says more
		return nil, err
	}
	if l.Entries, err = d.dropOverwritten(l.Entries, l.Snapshot); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	if err := json.Unmarshal(meta, &d.ID); err != nil {
		return nil, errors.Join(fmt.Errorf("decode this manager's identity: %w", WithHint(err)), w.Close())
	}
	d.wal = w
	return l, nil
}

// openEntries decrypts the entries. It refuses a log of another format, and one that lacks committed entries.
func (d *Dir) openEntries(l *Log) error {
	if d.ID.Format != format {
		return fmt.Errorf("write-ahead log %s has format %d, but this version of miniswarm reads format %d: "+
			"upgrade miniswarm",
			walDir(d.path), d.ID.Format, format)
	}
	last := l.Snapshot.GetIndex()
	for _, e := range l.Entries {
		last = e.GetIndex()
		if len(e.Data) == 0 {
			continue
		}
		plain, err := d.sealer.open(e.Data, additionalData(entryRecord, e.GetTerm(), e.GetIndex()))
		if err != nil {
			return fmt.Errorf("decrypt write-ahead log %s: entry %d of term %d: %w",
				walDir(d.path), e.GetIndex(), e.GetTerm(), WithHint(err))
		}
		e.Data = plain
	}
	if commit := l.State.GetCommit(); commit > last {
		return fmt.Errorf("write-ahead log %s ends at index %d, but index %d was committed: the log is damaged. %s",
			walDir(d.path), last, commit, DamageHint)
	}
	return nil
}

// segments returns the files of the log in their order.
func (d *Dir) segments() ([]string, error) {
	names, err := filepath.Glob(filepath.Join(walDir(d.path), "*.wal"))
	slices.Sort(names)
	return names, err
}

// locateDamage adds the file and the offset of the first unreadable record to err.
func (d *Dir) locateDamage(err error) error {
	names, _ := d.segments()
	for _, name := range names {
		if at, _, bad := firstBadRecord(name); bad != nil && !isReadFailure(bad) {
			return fmt.Errorf("%s is unreadable at offset %d: %w. %s", name, at, err, DamageHint)
		}
	}
	if errors.Is(err, syscall.EIO) {
		return fmt.Errorf("%w. %s", err, readFailureHint)
	}
	return fmt.Errorf("%s: %w", walDir(d.path), err)
}

// isReadFailure reports whether the system could not read a file. The data may be intact, so DamageHint, which advises
// deleting it, does not apply.
func isReadFailure(err error) bool {
	_, ok := errors.AsType[*os.PathError](err)
	return ok
}

// hasTornEnd reports whether the log is unreadable because of a torn write at its end.
func (d *Dir) hasTornEnd() bool {
	names, err := d.segments()
	if err != nil || len(names) == 0 {
		return false
	}
	for i, name := range names {
		at, crc, bad := firstBadRecord(name)
		if bad == nil {
			continue
		}
		segment, err := os.ReadFile(name)
		return err == nil && i == len(names)-1 && isTornWrite(segment, int(at), crc)
	}
	return true // every segment is readable by itself; the next reading checks the checksum across segments
}

// checkEnd refuses a log in which records follow the apparent end: opening the log would overwrite them.
func (d *Dir) checkEnd() error {
	names, err := d.segments()
	if err != nil || len(names) == 0 {
		return nil // opening the log returns the error
	}
	last := names[len(names)-1]
	at, crc, bad := firstBadRecord(last)
	if bad != nil {
		return nil
	}
	if blank, err := isBlankFrom(last, at); err != nil || blank {
		return err
	}
	segment, err := os.ReadFile(last)
	if err != nil {
		return fmt.Errorf("open write-ahead log: %w", err)
	}
	if _, _, ok := parseHeader(segment, int(at)); ok {
		return nil // a running store has appended a record since the end was found
	}
	if recordsFollow(segment, int(at)) || lacksOnlyHeader(segment, int(at), crc) {
		return fmt.Errorf("open write-ahead log: %s: record at offset %d is damaged, and more records follow. %s",
			last, at, DamageHint)
	}
	return nil
}

// checkSegments returns an error if anything except the end of the last segment is torn: reading without writing stops
// at the first torn record. A running store may be writing the last record at this moment, so an unreadable record that
// no other follows is not an error.
func (d *Dir) checkSegments() error {
	names, err := d.segments()
	if err != nil {
		return err
	}
	for i, name := range names {
		at, crc, bad := firstBadRecord(name)
		if isReadFailure(bad) {
			return WithHint(bad)
		}
		if bad != nil && i == len(names)-1 {
			segment, err := os.ReadFile(name)
			if err != nil {
				return err
			}
			if !isWhole(segment, int(at), crc) && !recordsFollow(segment, int(at)) {
				return nil
			}
		}
		if bad != nil {
			return fmt.Errorf("%s is unreadable at offset %d: %w. %s", name, at, bad, DamageHint)
		}
	}
	return d.checkEnd()
}

// firstBadRecord returns the offset of the first unreadable record of a segment, and the checksum of all records before
// it. If all are readable, err is nil and at is the end of the last one.
func firstBadRecord(name string) (at int64, crc uint32, err error) {
	f, err := os.Open(name)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	dec := wal.NewDecoder(fileutil.NewFileReader(f))
	rec := &walpb.Record{}
	for {
		crc := dec.LastCRC()
		switch err := dec.Decode(rec); {
		case errors.Is(err, io.EOF):
			return dec.LastOffset(), crc, nil
		case err != nil:
			return dec.LastOffset(), crc, err
		case rec.GetType() == wal.CrcType:
			dec.UpdateCRC(rec.GetCrc())
		}
	}
}
