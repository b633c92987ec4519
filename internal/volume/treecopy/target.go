package treecopy

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// This file is the receiving side of an incremental directory copy. A session begins when the target sends its index,
// which lists its files and block hashes. Each pass then brings the changes since the previous one, as frames
// (frames.go), and ends with a digest of the whole tree, against which the target verifies its copy.

// Target receives passes. Its methods run one at a time. After an error, the session begins again with Describe.
// A cancelled context does not end a blocked read or write: the caller closes the stream.
type Target struct {
	mu        sync.Mutex
	tree      tree
	journal   *journal // nil if passes go straight into the tree
	digest    string   // of the tree after all passes so far; empty outside a session
	committed bool     // nothing has been received since Commit succeeded
}

// NewTarget returns a target that writes straight into dir, which exists and may hold anything. The target keeps
// temporary files in scratch, an existing directory outside dir.
func NewTarget(dir, scratch string) *Target { return &Target{tree: tree{dir: dir, scratch: scratch}} }

// NewJournaledTarget returns a target for a dir that holds a complete copy. Passes wait in the directory journalDir
// until Commit. The target makes and removes that directory, which must be on the file system of dir. After a crash or
// an error, [Recover] leaves the old or the new copy in dir.
func NewJournaledTarget(dir, scratch, journalDir string) *Target {
	t := NewTarget(dir, scratch)
	t.journal = &journal{dir: journalDir}
	return t
}

// Close ends the session and frees the temporary files. A journal stays until [Recover] or the next Describe.
func (t *Target) Close() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.tree.index.close()
	t.tree.index, t.digest = nil, ""
	return nil
}

// finish ends the session after an error, and unlocks the target.
func (t *Target) finish(err *error) {
	if classify(err); *err != nil {
		t.digest, t.committed = "", false
	}
	t.mu.Unlock()
}

// Describe begins a session: it reads the directory, and writes what [Source.Learn] needs.
func (t *Target) Describe(ctx context.Context, w io.Writer) (err error) {
	t.mu.Lock()
	defer t.finish(&err)
	if t.committed = false; t.journal != nil {
		if err := t.journal.recover(ctx, &t.tree); err != nil {
			return err
		}
	}
	found, err := t.tree.read(ctx)
	if err != nil {
		return err
	}
	// A session that broke off may have left files that are not durable, and no pass would touch them again.
	if found.Entries > 1 {
		if err := SyncFileSystem(t.tree.dir); err != nil {
			return err
		}
	}
	t.digest = t.tree.index.digest
	return copyFile(&meter{ctx: ctx}, w, t.tree.index.file)
}

// Receive takes one pass. Without a journal, success means that the directory is durable, and was read back and found
// equal to what the source read. With a journal, Commit gives that promise.
func (t *Target) Receive(ctx context.Context, r io.Reader, progress Progress) (_ Stats, err error) {
	t.mu.Lock()
	defer t.finish(&err)
	t.committed = false
	frames, base, err := readFrames(r)
	if err != nil {
		return Stats{}, err
	}
	if t.digest == "" || base != t.digest {
		return Stats{}, ErrOutOfStep
	}
	m := &meter{ctx: ctx, progress: progress}
	if t.journal == nil {
		t.digest, err = t.tree.apply(m, frames, true)
	} else if t.digest, err = t.journal.add(m, frames); err != nil {
		err = errors.Join(err, t.journal.remove()) // the journal may be what fills the disk
	}
	return m.Stats, err
}

// Commit applies the passes in the journal. Without space for them, Commit returns [ErrNoSpace] and leaves the old
// copy. A target without a journal has nothing to commit.
func (t *Target) Commit(ctx context.Context) (err error) {
	t.mu.Lock()
	defer t.finish(&err)
	if t.journal == nil || t.committed {
		return nil
	}
	if t.digest == "" || t.journal.passes == 0 {
		return ErrOutOfStep
	}
	t.committed = true
	return t.journal.commit(ctx, &t.tree)
}

// tree is the directory of a target, with the index from its last reading.
type tree struct {
	dir, scratch string
	index        *index
}

func (t *tree) read(ctx context.Context) (Stats, error) {
	m := &meter{ctx: ctx}
	next, err := scan(m, t.dir, t.scratch, t.index, olderThanATick, nil)
	if err == nil {
		t.index.close()
		t.index = next
	}
	return m.Stats, err
}

// apply writes a pass into the tree, makes it durable, and returns its digest. A pass names each path once and says
// what the path is to become. So applying a pass again completes one that was interrupted.
func (t *tree) apply(m *meter, frames *frameReader, verify bool) (string, error) {
	w, err := newWriter(t.dir)
	if err != nil {
		return "", err
	}
	defer w.close()
	digest, err := frames.each(m, func(f frame) error {
		m.count(f)
		return applyFrame(w, f)
	})
	if err == nil {
		err = w.finish()
	}
	if err != nil {
		return "", err
	}
	var both errgroup.Group
	both.Go(w.flusher.sync)
	if verify {
		both.Go(func() error {
			_, err := t.read(m.ctx)
			if err == nil && t.index.digest != digest {
				return ErrDiffers
			}
			return err
		})
	}
	return digest, both.Wait()
}

func (s *Stats) count(f frame) {
	switch f.kind {
	case frameData:
		s.Bytes += int64(len(f.body))
		s.Sent = s.Bytes
	case frameEntry, framePatch, frameRemove:
		s.Entries++
		s.Changed++
	}
}

func applyFrame(w *writer, f frame) error {
	switch f.kind {
	case frameEntry, framePatch:
		e, err := decodeEntry(f.body)
		if err != nil {
			return err
		}
		e.atime = time.Unix(0, f.number)
		return w.put(e, f.kind == framePatch && e.kind() == unix.S_IFREG)
	case frameRemove:
		return w.remove(string(f.body))
	case frameData:
		return w.writeAt(f.body, f.number)
	case frameHole:
		return w.writeAt(zeros[:max(0, min(blockSize, w.file.size-f.number))], f.number)
	}
	return malformed("a pass has a frame of kind %q", f.kind)
}
