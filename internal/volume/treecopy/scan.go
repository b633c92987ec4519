package treecopy

import (
	"bytes"
	"errors"
	"math"
	"time"

	"github.com/zeebo/xxh3"
	"golang.org/x/sys/unix"
)

// This file finds what has changed in a directory tree. The index lists each file's metadata (its entry) and block
// hashes as of the previous scan. A pass is the stream of differences, as frames (frames.go), that updates the target.
// A file is not read again if its stamp, a fingerprint of its inode and ctime, is unchanged (stamp.go).

// scanner walks a tree beside the tree's old index. It writes the new index, and the differences as a pass.
type scanner struct {
	walker
	trust   trust
	old     *indexReader
	index   *indexWriter
	pass    *frameWriter    // nil on a target
	dirs    []unsent        // the directories above the current entry
	resent  map[string]bool // first names of files whose other names must be linked again
	encoded []byte
	reading time.Duration // spent on regular files that may have changed
}

// unsent is an entry that goes into the pass only when something in it turns out to have changed.
type unsent struct {
	entry
	frame byte // 0 when the entry has been sent
}

func scan(m *meter, dir, scratch string, old *index, trust trust, pass *frameWriter, links ...Link) (*index, error) {
	s := &scanner{trust: trust, old: readIndex(old), pass: pass, resent: map[string]bool{}}
	s.walker = walker{meter: m, visit: s.compare, links: links}
	return writeIndex(scratch, func(w *indexWriter) error {
		s.index = w
		began := time.Now()
		err := s.walk(dir)
		s.Scan = time.Since(began) - s.reading
		for err == nil && !s.old.done {
			err = s.removeOld()
		}
		return errors.Join(err, s.old.err)
	})
}

func (s *scanner) compare(n *node, firstName string) error {
	for !s.old.done && comparePaths(s.old.entry.path, n.path) < 0 {
		if err := s.removeOld(); err != nil {
			return err
		}
	}
	known := !s.old.done && s.old.entry.path == n.path
	var err error
	if known && firstName == "" && s.old.stamp == n.stamp() {
		s.keepOld()
		s.Bytes += n.dataBytes()
	} else {
		began := time.Now()
		if err = s.read(n, firstName, known); n.kind() == unix.S_IFREG {
			s.reading += time.Since(began)
		}
	}
	if known && err == nil { // the old entry of a file that vanished is removed in the next step
		s.old.nextEntry()
	}
	return err
}

func (s *scanner) keepOld() {
	s.index.addEntry(s.old.encoded, s.old.stamp)
	for offset, hash, ok := s.old.takeBlock(math.MaxInt64); ok; offset, hash, ok = s.old.takeBlock(math.MaxInt64) {
		s.index.addBlock(offset, hash)
	}
}

func (s *scanner) removeOld() error {
	path := s.old.entry.path
	s.old.nextEntry()
	s.leaveDirs(path)
	if parent, _ := split(path); s.pass == nil || len(s.dirs) == 0 || s.dirs[len(s.dirs)-1].path != parent {
		return nil // the entry goes with its directory
	}
	s.Changed++
	s.sendDirs()
	return s.pass.put(frameRemove, 0, []byte(path))
}

func (s *scanner) read(n *node, firstName string, known bool) error {
	now := fileClock()
	e, err := s.entry(n, firstName)
	if err != nil {
		return err
	}
	if s.encoded = e.encode(s.encoded[:0]); len(s.encoded) > maxFrame {
		return failed("copy", n.path, errors.New("its extended attributes have more than 4 MiB"))
	}
	var stamp int64
	if e.kind() == unix.S_IFREG && s.trust(n, now) {
		stamp = n.stamp()
	}
	s.index.addEntry(s.encoded, stamp)

	u := unsent{e, frameEntry}
	patch := known && e.kind() == unix.S_IFREG && s.old.entry.kind() == unix.S_IFREG
	if patch {
		u.frame = framePatch
	}
	s.leaveDirs(n.path)
	if !known || !bytes.Equal(s.encoded, s.old.encoded) || s.resent[firstName] {
		err = s.send(&u)
		if s.pass != nil && !patch && firstName == "" && n.stat.Nlink > 1 && e.kind() != unix.S_IFDIR {
			s.resent[n.path] = true
		}
	}
	switch {
	case err != nil:
	case e.kind() == unix.S_IFDIR:
		s.dirs = append(s.dirs, u)
	case e.kind() == unix.S_IFREG:
		err = s.readBlocks(n, &u, patch)
	}
	return err
}

// readBlocks hashes a file's blocks, and sends those that differ from the old ones.
func (s *scanner) readBlocks(n *node, u *unsent, patch bool) error {
	total := s.Bytes + n.dataBytes()
	for offset := int64(0); offset < u.size; offset += chunkSize {
		if u.size > chunkSize {
			offset = n.nextData(offset) / blockSize * blockSize
		}
		chunk, err := s.readChunk(n, offset, u.size)
		if err != nil {
			return err
		}
		from := 0 // the blocks from here to the current one have changed
		for at := 0; at < len(chunk); at += blockSize {
			block := chunk[at:min(at+blockSize, len(chunk))]
			if !isZero(block) {
				hash := xxh3.Hash128(block).Bytes()
				s.index.addBlock(offset+int64(at), hash)
				if !patch || !s.had(u, offset+int64(at), hash) {
					continue
				}
			}
			s.sendData(u, offset+int64(from), chunk[from:at])
			from = at + len(block)
		}
		s.sendData(u, offset+int64(from), chunk[from:])
		s.Bytes = min(s.Bytes+int64(len(chunk)), total)
		if err := s.passError(); err != nil {
			return err
		}
	}
	if patch {
		s.sendHoles(u, u.size)
	}
	if s.Bytes = total; s.pass != nil && n.changed() {
		s.Unsteady++
	}
	return nil
}

// had reports whether the old file had this block.
func (s *scanner) had(u *unsent, offset int64, hash [16]byte) bool {
	s.sendHoles(u, offset)
	_, old, ok := s.old.takeBlock(offset + 1)
	return ok && old == hash
}

// sendHoles clears the old blocks that remain before an offset: the file has zeros there now.
func (s *scanner) sendHoles(u *unsent, before int64) {
	for offset, _, ok := s.old.takeBlock(before); ok; offset, _, ok = s.old.takeBlock(before) {
		if s.pass != nil {
			s.send(u)
			s.pass.put(frameHole, offset, nil)
		}
	}
}

func (s *scanner) sendData(u *unsent, offset int64, data []byte) {
	if s.pass != nil && len(data) > 0 {
		s.send(u)
		s.Sent += int64(len(data))
		s.pass.put(frameData, offset, data)
	}
}

func (s *scanner) send(u *unsent) error {
	if s.pass != nil && u.frame != 0 {
		s.Changed++
		s.sendDirs()
		s.put(u)
	}
	return s.passError()
}

// sendDirs sends the directories above a change, so that the target can restore their times also after a crash.
func (s *scanner) sendDirs() {
	for i := range s.dirs {
		s.put(&s.dirs[i])
	}
}

func (s *scanner) put(u *unsent) {
	if u.frame != 0 {
		s.encoded = u.encode(s.encoded[:0])
		s.pass.put(u.frame, u.atime.UnixNano(), s.encoded)
		u.frame = 0
	}
}

// passError returns the error of an earlier write to the pass.
func (s *scanner) passError() (err error) {
	if s.pass != nil {
		_, err = s.pass.Write(nil)
	}
	return err
}

func (s *scanner) leaveDirs(path string) {
	for len(s.dirs) > 0 && !contains(s.dirs[len(s.dirs)-1].path, path) {
		s.dirs = s.dirs[:len(s.dirs)-1]
	}
}
