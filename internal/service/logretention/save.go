package logretention

import (
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/internal/stream/tasklog"
)

// This file saves a container's log before the container is removed. It appends compressed chunks (chunk.go) to a file
// for the service and the log's class: no crash, first crash or repeated crash. The class decides which logs are
// deleted first (retention.go).

// Rotate a file at 1/fileShare of the size or age limit, so that expiry drops little at a time and files stay few.
const fileShare = 64

var errDiskFull = errors.New("the disk of the daemon's state directory is nearly full")

// Task describes a task whose container is about to be removed.
type Task struct {
	protocol.RemovedTask
	Container string
	// Crashed says that the task exited although it should have kept running. Only then Ended and Release count.
	// Release is the same for tasks that run the same program in the same way.
	Crashed bool
	Ended   time.Time
	Release string
}

type fileKey struct {
	service string
	class   class
}

// openFile is a file that gets further chunks. One of an earlier run does not, because its end may be cut off.
type openFile struct {
	path    string
	created time.Time
	size    int64
	newest  int64
}

// Save stores the lines that read passes to its argument. They are on disk when it returns. If read fails, the lines so
// far are kept, and a last one that says so.
func (s *Store) Save(t Task, read func(each func(protocol.LogMessage) error) error) error {
	s.mu.Lock()
	key := fileKey{t.ServiceID, s.loops.classOf(t)}
	s.mu.Unlock()
	c := chunk{
		Task: t.ID, Slot: t.Slot, OneOff: t.OneOff, Container: fmt.Sprintf("%.12s", t.Container), Attempt: rand.Uint32(),
	}
	zip, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is valid
	var frames []byte
	written := map[string]bool{}
	flush := func() error {
		if c.Lines == 0 {
			return nil
		}
		path, err := s.append(key, c.encode(frames, zip), c.Last)
		written[path], frames, c.Lines, c.Number = true, frames[:0], 0, c.Number+1
		return err
	}
	add := func(m protocol.LogMessage) error {
		at := m.Timestamp.UnixNano()
		if c.Lines == 0 {
			c.First, c.Last = at, at
		}
		c.First, c.Last, c.Lines = min(c.First, at), max(c.Last, at), c.Lines+1
		if frames = tasklog.AppendLine(frames, m); len(frames) >= chunkSize {
			return flush()
		}
		return nil
	}
	err := read(add)
	if err != nil && c.Last != 0 {
		_ = add(protocol.LogMessage{Timestamp: time.Unix(0, c.Last), Stream: "stderr",
			Data: fmt.Appendf(nil, "miniswarm: the rest of this task's log was not kept: %v\n", err)})
	}
	err = cmp.Or(err, flush())
	for path := range written {
		err = cmp.Or(err, syncFile(path))
	}
	return err
}

// append adds a chunk to a file, and removes what then exceeds the limits.
func (s *Store) append(key fileKey, data []byte, newest int64) (path string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	limits, open := s.Limits(), s.filling[key]
	files, err := s.files()
	if err != nil {
		return "", err
	}
	if limits.Size, err = s.allowedSize(limits.Size, files); err != nil || !limits.Keeps(key.service) {
		return "", err
	}
	if limits.Size == 0 {
		return "", errDiskFull
	}
	delete(s.filling, key) // after a failure, the file gets nothing more
	if open == nil || open.size >= limits.Size/fileShare || time.Since(open.created) >= limits.Age/fileShare {
		if open, err = s.create(key); err != nil {
			return "", err
		}
	}
	f, err := os.OpenFile(open.path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return "", err
	}
	_, err = f.Write(data)
	open.size, open.newest = open.size+int64(len(data)), max(open.newest, newest)
	if err = cmp.Or(err, f.Close(), os.Chtimes(open.path, time.Time{}, time.Unix(0, open.newest))); err == nil {
		s.filling[key] = open
	}
	_, pruneErr := s.pruneLocked()
	return open.path, cmp.Or(err, pruneErr)
}

func (s *Store) create(key fileKey) (*openFile, error) {
	if err := safefile.MkdirAll(s.dir, 0o700); err != nil {
		return nil, err
	}
	f, err := os.CreateTemp(s.dir, key.service+"."+string(key.class)+".*") // for its owner only
	if err != nil {
		return nil, err
	}
	s.changed.Send() // Run may have no timer yet
	return &openFile{path: f.Name(), created: time.Now()}, cmp.Or(f.Close(), safefile.SyncDir(s.dir))
}

// syncFile waits until a file is on disk, unless it was removed already.
func syncFile(path string) error {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return cmp.Or(f.Sync(), f.Close())
}
