package disk

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
	"github.com/miniswarm/miniswarm/raftstore/internal/storetest"
)

func TestMain(m *testing.M) {
	wal.SegmentSizeBytes = 64 << 10 // so that a small log has several
	os.Exit(m.Run())
}

var (
	testKey  = bytes.Repeat([]byte{'t'}, KeySize)
	otherKey = bytes.Repeat([]byte{'o'}, KeySize)
	noLog    = slog.New(slog.DiscardHandler)
)

func sealer(t testing.TB, key []byte) *Sealer {
	t.Helper()
	s, err := NewSealer(key)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func create(t testing.TB) (path string, d *Dir) {
	t.Helper()
	path = filepath.Join(storetest.Dir(t), "store")
	d, err := Create(path, Identity{RaftID: 1, NodeID: "n1"}, sealer(t, testKey), noLog)
	if err != nil {
		t.Fatal(err)
	}
	return path, d
}

func entries(term, from, to uint64, data []byte) (es []*raftpb.Entry) {
	for i := from; i <= to; i++ {
		es = append(es, &raftpb.Entry{Term: &term, Index: proto.Uint64(i), Type: raftpb.EntryNormal.Enum(), Data: data})
	}
	return es
}

func hardState(term, commit uint64) *raftpb.HardState {
	return &raftpb.HardState{Term: &term, Vote: proto.Uint64(0), Commit: &commit}
}

// writeSnapshot writes the file of a snapshot with some objects.
func writeSnapshot(t testing.TB, d *Dir, term, index uint64) {
	t.Helper()
	state := cluster.NewState()
	if _, err := state.Apply(storetest.CreateTasks(50, 0), index); err != nil {
		t.Fatal(err)
	}
	f, err := d.CreateSnapshot(term, index)
	if err != nil {
		t.Fatal(err)
	}
	if err := codec.EncodeSnapshot(codec.SnapshotMeta{Index: index, Term: term}, state.Snapshot(), f.Put); err != nil {
		t.Fatal(err)
	}
	if err := f.Commit(); err != nil {
		t.Fatal(err)
	}
}

// record makes a snapshot valid.
func record(t testing.TB, d *Dir, term, index uint64) {
	t.Helper()
	meta := &raftpb.SnapshotMetadata{Index: &index, Term: &term, ConfState: raftpb.EnsureConfState(nil)}
	if err := d.RecordSnapshot(meta); err != nil {
		t.Fatal(err)
	}
}

const (
	sampleSnapshot = 90  // the index of the sample's snapshot
	sampleLast     = 161 // and of its last entry, which is larger than three sectors
)

// sample writes a directory with a snapshot and a log of several segments.
func sample(t testing.TB) (path string) {
	t.Helper()
	path, d := create(t)
	save := func(state *raftpb.HardState, es []*raftpb.Entry) {
		t.Helper()
		if err := d.Save(state, es); err != nil {
			t.Fatal(err)
		}
	}
	writeSnapshot(t, d, 1, 1)
	record(t, d, 1, 1)
	save(hardState(1, 1), nil)
	for i := uint64(2); i < sampleLast; i++ {
		save(hardState(1, i), entries(1, i, i, bytes.Repeat([]byte("object"), 150)))
		if i == sampleSnapshot {
			writeSnapshot(t, d, 1, i)
			record(t, d, 1, i)
			if err := d.DeleteOld(i, 0); err != nil {
				t.Fatal(err)
			}
		}
	}
	save(nil, entries(1, sampleLast, sampleLast, bytes.Repeat([]byte("large"), 400)))
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	return path
}

// newest returns the last file that matches the pattern.
func newest(t testing.TB, path, pattern string) string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(path, pattern))
	if err != nil || len(names) == 0 {
		t.Fatalf("there is no %s in %s (%v)", pattern, path, err)
	}
	return slices.Max(names)
}

// open opens the directory as a store does, with the snapshot, and returns the index of the last entry.
func open(path string, key []byte) (last uint64, err error) {
	s, err := NewSealer(key)
	if err != nil {
		return 0, err
	}
	d, l, err := Open(path, s, noLog)
	if err != nil {
		return 0, err
	}
	last = l.Snapshot.GetIndex()
	if n := len(l.Entries); n > 0 {
		last = l.Entries[n-1].GetIndex()
	}
	_, _, err = d.LoadSnapshot(l.Snapshot.GetTerm(), l.Snapshot.GetIndex())
	return last, errors.Join(err, d.Close())
}

// openWith opens a copy of the directory in which one file has another content.
func openWith(t testing.TB, path, file string, content []byte) (last uint64, err error) {
	t.Helper()
	c := path + "-copy"
	defer os.RemoveAll(c)
	if err := os.CopyFS(c, os.DirFS(path)); err != nil {
		t.Fatal(err)
	}
	rel, err := filepath.Rel(path, file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(c, rel), content, 0o600); err != nil {
		t.Fatal(err)
	}
	last, err = open(c, testKey)
	if err != nil && !strings.Contains(err.Error(), c) {
		t.Errorf("the error does not name the directory: %v", err)
	}
	return last, err
}

func read(t testing.TB, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestADirectoryOpensAsItWasWritten(t *testing.T) {
	path := sample(t)
	if segments, _ := filepath.Glob(filepath.Join(path, "wal", "*.wal")); len(segments) < 2 {
		t.Errorf("the sample has the segments %v, want several", segments)
	}
	if snapshots, _ := filepath.Glob(filepath.Join(path, "snap", "*")); len(snapshots) != 1 {
		t.Errorf("the old snapshot was not deleted: %v", snapshots)
	}
	if last, err := open(path, testKey); err != nil || last != sampleLast {
		t.Errorf("the log ends at %d, want %d (%v)", last, sampleLast, err)
	}
	if _, err := open(path, otherKey); !errors.Is(err, ErrCannotOpen) {
		t.Errorf("with another key: %v, want %v", err, ErrCannotOpen)
	}
}

func TestFilesAreEncryptedAndPrivate(t *testing.T) {
	files := 0
	err := filepath.WalkDir(sample(t), func(path string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		files++
		for _, secret := range []string{"object", "registry.example.org"} {
			if bytes.Contains(read(t, path), []byte(secret)) {
				t.Errorf("%s shows %q", path, secret)
			}
		}
		if info, err := e.Info(); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s has mode %v (%v)", path, info.Mode(), err)
		}
		return nil
	})
	if err != nil || files < 2 {
		t.Errorf("%d files, %v", files, err)
	}
}

func TestDamageIsNamed(t *testing.T) {
	path := sample(t)
	// A record of the write-ahead log ends with up to seven bytes of padding, whose content means nothing. One of eight
	// bytes in a row is always data.
	flip := func(b []byte) []byte {
		for at := range 8 {
			b[usedLength(b)*2/3+at] ^= 4
		}
		return b
	}
	cut := func(b []byte) []byte { return b[:len(b)-10] }
	prepend := func(b []byte) []byte { return append([]byte("x"), b...) }
	keepMagic := func(b []byte) []byte { return b[:len(snapshotMagic)] }
	for name, c := range map[string]struct {
		file string
		edit func([]byte) []byte
		want []string
	}{
		"flipped bits in the log":         {"wal/*.wal", flip, []string{".wal", "offset"}},
		"flipped bits in the snapshot":    {"snap/*.snap", flip, []string{".snap", "offset", "checksum"}},
		"snapshot cut short":              {"snap/*.snap", cut, []string{".snap", "offset"}},
		"snapshot of another version":     {"snap/*.snap", prepend, []string{".snap", "version"}},
		"snapshot without its last chunk": {"snap/*.snap", keepMagic, []string{".snap", "offset"}},
	} {
		file := newest(t, path, c.file)
		_, err := openWith(t, path, file, c.edit(read(t, file)))
		if err == nil {
			t.Errorf("%s was not noticed", name)
			continue
		}
		if strings.Count(err.Error(), "/"+filepath.Base(file)) > 1 { // etcd's own error has the bare name
			t.Errorf("%s: the error %q repeats the file", name, err)
		}
		for _, want := range c.want {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: the error %q does not have %q", name, err, want)
			}
		}
	}
}

// The disk has lost the end of the log, with the record of the latest snapshot. The snapshot before that was deleted.
func TestALogWithoutItsEndIsNamed(t *testing.T) {
	path, d := create(t)
	writeSnapshot(t, d, 1, 1)
	record(t, d, 1, 1)
	if err := d.Save(hardState(1, 5), entries(1, 2, 5, []byte("x"))); err != nil {
		t.Fatal(err)
	}
	file := newest(t, path, "wal/*.wal")
	end := (usedLength(read(t, file)) + 7) / 8 * 8
	writeSnapshot(t, d, 1, 5)
	record(t, d, 1, 5)
	if err := errors.Join(d.DeleteOld(5, 0), d.Close()); err != nil {
		t.Fatal(err)
	}
	content := read(t, file)
	clear(content[end:])
	if _, err := openWith(t, path, file, content); err == nil || !strings.Contains(err.Error(), "damaged") {
		t.Errorf("the error is %v, want one about a damaged log or snapshot", err)
	}
}

func TestADirectoryInUseIsExplained(t *testing.T) {
	path, d := create(t)
	defer d.Close()
	if _, err := open(path, testKey); err == nil || !strings.Contains(err.Error(), "another process uses") {
		t.Errorf("the error is %v, want one about another process", err)
	}
}

func TestAMissingSnapshotIsNamed(t *testing.T) {
	path := sample(t)
	lost := newest(t, path, "snap/*.snap")
	if err := os.Remove(lost); err != nil {
		t.Fatal(err)
	}
	if _, err := open(path, testKey); err == nil || !strings.Contains(err.Error(), lost) {
		t.Errorf("the error is %v, want one that names %s", err, lost)
	}
}

// The hint for damaged data deletes the data, so a failure to read must not get that hint.
func TestAnUnreadableSnapshotIsNotCalledDamaged(t *testing.T) {
	path := sample(t)
	snapshot := newest(t, path, "snap/*.snap")
	if err := errors.Join(os.Remove(snapshot), os.Mkdir(snapshot, 0o700)); err != nil {
		t.Fatal(err)
	}
	if _, err := open(path, testKey); !errors.Is(err, syscall.EISDIR) || strings.Contains(err.Error(), DamageHint) {
		t.Errorf("got %v, want the system's error without the advice to leave", err)
	}
}

func TestAnUnreadableSegmentIsNotCalledDamaged(t *testing.T) {
	d := &Dir{path: t.TempDir()}
	for _, name := range []string{"0.wal", "1.wal"} {
		if err := os.MkdirAll(filepath.Join(walDir(d.path), name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for _, err := range []error{d.locateDamage(syscall.EISDIR), d.checkSegments()} {
		if !errors.Is(err, syscall.EISDIR) || strings.Contains(err.Error(), DamageHint) {
			t.Errorf("got %v, want the system's error without the advice to leave", err)
		}
	}
}

func TestAnUnfinishedSnapshotIsRemoved(t *testing.T) {
	path := sample(t)
	unfinished := filepath.Join(path, "snap", "123.tmp")
	if err := os.WriteFile(unfinished, []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := open(path, testKey); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(unfinished); err == nil {
		t.Error("the file of the interrupted snapshot is still there")
	}
}

// The leader may begin to send a snapshot before the key changes.
func TestASnapshotUnderAnOldKeyIsResealed(t *testing.T) {
	path, d := create(t)
	writeSnapshot(t, d, 3, 9)
	if err := d.UseKey(otherKey); err != nil {
		t.Fatal(err)
	}
	onlyNew := &Dir{path: path, sealer: sealer(t, otherKey), log: noLog}
	if _, _, err := onlyNew.LoadSnapshot(3, 9); !errors.Is(err, ErrCannotOpen) {
		t.Errorf("before: %v, want %v", err, ErrCannotOpen)
	}
	for range 2 { // the second call has nothing to do
		if err := d.ResealSnapshot(3, 9); err != nil {
			t.Fatal(err)
		}
		if _, state, err := onlyNew.LoadSnapshot(3, 9); err != nil || state.Snapshot().Len(cluster.KindTask) != 50 {
			t.Errorf("the snapshot does not open with the new key alone: %v", err)
		}
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
}

// The log is written as members do it, and then read from the latest snapshot on.
func TestOverwrittenEntriesStayAway(t *testing.T) {
	type write struct{ term, from, to uint64 } // entries; a snapshot if from is 0
	for name, c := range map[string]struct {
		writes []write
		want   string // the terms of the entries after the snapshot
	}{
		"entries":                                       {[]write{{1, 1, 4}}, "[1 1 1 1]"},
		"entries replace others":                        {[]write{{1, 1, 4}, {2, 3, 3}}, "[1 1 2]"},
		"own snapshot":                                  {[]write{{1, 1, 6}, {1, 0, 4}}, "[1 1]"},
		"replaced up to the snapshot":                   {[]write{{1, 1, 8}, {2, 3, 4}, {2, 0, 4}}, "[]"},
		"replaced up to the snapshot, then more":        {[]write{{1, 1, 8}, {2, 3, 4}, {2, 0, 4}, {2, 5, 6}}, "[2 2]"},
		"replaced beyond the snapshot":                  {[]write{{1, 1, 8}, {2, 3, 6}, {2, 0, 4}}, "[2 2]"},
		"replaced entries have a later term":            {[]write{{5, 1, 8}, {3, 3, 4}, {3, 0, 4}}, "[]"},
		"leader's snapshot replaces the log":            {[]write{{1, 1, 8}, {2, 0, 4}}, "[]"},
		"leader's snapshot replaces the log, then more": {[]write{{1, 1, 8}, {2, 0, 4}, {2, 5, 5}}, "[2]"},
		"leader's snapshot is beyond the log":           {[]write{{1, 1, 3}, {2, 0, 9}, {2, 10, 10}}, "[2]"},
		"several snapshots":                             {[]write{{1, 1, 6}, {1, 0, 4}, {2, 6, 7}, {2, 0, 6}}, "[2]"},
	} {
		path, d := create(t)
		commit := uint64(0)
		for _, w := range c.writes {
			var es []*raftpb.Entry
			if w.from == 0 {
				commit = w.to
				record(t, d, w.term, w.to)
			} else {
				es = entries(w.term, w.from, w.to, []byte("x"))
			}
			if err := d.Save(hardState(9, commit), es); err != nil {
				t.Fatal(err)
			}
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		d, l, err := Open(path, sealer(t, testKey), noLog)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		terms := []uint64{}
		for _, e := range l.Entries {
			terms = append(terms, e.GetTerm())
		}
		if got := fmt.Sprint(terms); got != c.want {
			t.Errorf("%s: the entries after the snapshot at %d have the terms %s, want %s", name,
				l.Snapshot.GetIndex(), got, c.want)
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
