package treecopy

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"sync"
	"time"
)

// This file is the sending side of an incremental directory copy. A session begins with the target's index, which lists
// its files and block hashes. Each pass then carries the changes since the previous one. Stamps are fingerprints in an
// index that allow unchanged files to be skipped (stamp.go).

// Source sends a directory in passes. Its methods run one at a time. After an error, the session begins again with
// Learn. A cancelled context does not end a blocked read or write: the caller closes the stream.
type Source struct {
	// MaxCapture limits the bytes of the temporary file of Capture, unless it is 0. Set it before the first call.
	MaxCapture int64

	dir, scratch string
	links        []Link
	quiet        time.Duration // see settled

	mu       sync.Mutex
	index    *index   // what the target has after all passes so far; nil outside a session
	captured *os.File // a pass that waits for Send
	stats    Stats    // of the captured pass
}

// NewSource returns a source that keeps temporary files in scratch, an existing directory outside dir.
func NewSource(dir, scratch string, links ...Link) *Source {
	return &Source{dir: dir, scratch: scratch, links: links, quiet: 2 * time.Second}
}

// Close ends the session and frees the temporary files.
func (s *Source) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reset()
	return nil
}

func (s *Source) reset() {
	s.index.close()
	if s.captured != nil {
		s.captured.Close()
	}
	s.index, s.captured = nil, nil
}

// finish ends the session after an error, and unlocks the source.
func (s *Source) finish(err *error) {
	if classify(err); *err != nil {
		s.reset()
	}
	s.mu.Unlock()
}

// Learn begins a session with what [Target.Describe] wrote. If that is what the last session left there, files that
// have not changed since are not read again.
func (s *Source) Learn(ctx context.Context, r io.Reader) (err error) {
	s.mu.Lock()
	defer s.finish(&err)
	last := s.index
	defer func() { last.close() }()
	s.index = nil
	s.reset()
	frames, _, err := readFrames(r)
	if err != nil {
		return err
	}
	var digest string
	s.index, err = writeIndex(s.scratch, func(w *indexWriter) (err error) {
		digest, err = frames.each(&meter{ctx: ctx}, func(f frame) error {
			if f.kind != frameEntry && (f.kind != frameBlocks || len(f.body)%blockRecord != 0) {
				return malformed("a description has a frame of kind %q", f.kind)
			}
			w.add(f.kind, 0, f.body) // the target's stamps mean nothing here
			return nil
		})
		return err
	})
	switch {
	case err != nil:
	case digest != s.index.digest:
		return malformed("a description has a wrong digest")
	case last != nil && last.digest == digest:
		s.index, last = last, s.index // the same index, but with stamps
	}
	return err
}

// Send writes one pass for [Target.Receive]: the captured one, or else what has changed by now.
func (s *Source) Send(ctx context.Context, w io.Writer, progress Progress) (_ Stats, err error) {
	s.mu.Lock()
	defer s.finish(&err)
	m := &meter{ctx: ctx, progress: progress}
	if s.captured == nil {
		err = s.writePass(m, w, settled(s.quiet))
		return m.Stats, err
	}
	m.Stats = s.stats
	err = copyFile(m, w, s.captured)
	s.captured.Close()
	s.captured = nil
	return m.Stats, err
}

// Capture makes a pass and keeps it in a temporary file for the next Send. Capture waits neither for the network nor
// for writes to the disk, so the directory's writers need to be paused only briefly.
func (s *Source) Capture(ctx context.Context, progress Progress) (_ Stats, err error) {
	s.mu.Lock()
	defer s.finish(&err)
	if s.captured != nil {
		return Stats{}, ErrOutOfStep
	}
	if s.captured, err = scratchFile(s.scratch); err != nil {
		return Stats{}, err
	}
	m := &meter{ctx: ctx, progress: progress}
	err = s.writePass(m, &limitedFile{s.captured, cmp.Or(s.MaxCapture, math.MaxInt64)}, never)
	s.stats = m.Stats
	return m.Stats, err
}

type limitedFile struct {
	file *os.File
	room int64
}

func (f *limitedFile) Write(p []byte) (int, error) {
	if f.room -= int64(len(p)); f.room < 0 {
		return 0, fmt.Errorf("%w, and the last changes do not fit into memory", ErrNoSpace)
	}
	return f.file.Write(p)
}

func (s *Source) writePass(m *meter, w io.Writer, trust trust) error {
	if s.index == nil {
		return ErrOutOfStep
	}
	pass := newFrameWriter(w)
	pass.put(frameBegin, formatVersion, []byte(s.index.digest))
	next, err := scan(m, s.dir, s.scratch, s.index, trust, pass, s.links...)
	if err != nil {
		return err
	}
	s.index.close()
	s.index = next
	pass.put(frameEnd, 0, []byte(next.digest))
	return pass.Flush()
}

func copyFile(m *meter, w io.Writer, f *os.File) error {
	for r := fromStart(f); ; {
		if err := m.tick(); err != nil {
			return err
		}
		if n, err := io.Copy(w, io.LimitReader(r, 4*chunkSize)); n == 0 || err != nil {
			return err
		}
	}
}
