package requestlog

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/wallclock"
)

// This file stores and rotates the HTTP access log of each service on the node's disk.

const (
	// maxFile bounds each of the two files of a service.
	maxFile = 10 << 20
	// MaxAge is how long a file stays after its last request. So the files of removed services go too.
	MaxAge = 14 * 24 * time.Hour
)

// Files are the logs on one node's disk. They are safe for concurrent use.
type Files struct {
	dir string

	mu      sync.Mutex       // guards the fields below, and keeps readers from half of a change
	written map[string]int64 // bytes since the daemon's start or the removal of the files, by the id of the service
	clock   wallclock.Watch
}

// NewFiles returns the logs in a directory, which the first request creates.
func NewFiles(dir string) *Files { return &Files{dir: dir, written: map[string]int64{}} }

func (f *Files) paths(serviceID string) (older, newer string) {
	newer = filepath.Join(f.dir, url.PathEscape(serviceID)+".log")
	return newer + ".1", newer
}

// Append adds a batch. When the newer file is full, it replaces the older one.
func (f *Files) Append(b Batch) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	older, newer := f.paths(b.ServiceID)
	info, err := os.Stat(newer)
	if err != nil {
		err = os.MkdirAll(f.dir, 0o700)
	} else if info.Size()+int64(len(b.Lines)) > maxFile {
		err = os.Rename(newer, older)
	}
	if err != nil {
		return err
	}
	file, err := os.OpenFile(newer, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	n, err := file.Write(b.Lines)
	f.written[b.ServiceID] += int64(n)
	return errors.Join(err, file.Close())
}

// Prune removes the files that are too old.
func (f *Files) Prune(now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.clock.Observe(now).AllowsExpiry(MaxAge) {
		return
	}
	entries, _ := os.ReadDir(f.dir) // there is no directory without a log
	for _, e := range entries {
		if info, err := e.Info(); err == nil && now.Sub(info.ModTime()) > MaxAge {
			_ = os.Remove(filepath.Join(f.dir, e.Name())) // the next call tries again
		}
	}
	maps.DeleteFunc(f.written, func(serviceID string, _ int64) bool {
		_, newer := f.paths(serviceID)
		_, err := os.Stat(newer)
		return errors.Is(err, fs.ErrNotExist)
	})
}

// reader reads the log of one service as it grows.
type reader struct {
	files     *Files
	serviceID string
	begun     bool
	seen      int64 // of Files.written
}

// read passes on the entries that are new since its last call. It skips a line that a crash or a full disk has cut.
func (r *reader) read(each func(Entry)) error {
	files, size, written, err := r.files.open(r.serviceID)
	var parts []io.Reader
	skip := int64(0)
	if r.begun {
		if skip = size - (written - r.seen); skip < 0 {
			each(Entry{Notice: "requests are missing here, because they came faster than they were read"})
		}
	}
	r.begun, r.seen = true, written
	for _, file := range files {
		defer file.Close()
		from := min(max(skip, 0), file.size)
		parts, skip = append(parts, io.NewSectionReader(file, from, file.size-from)), skip-from
	}
	for lines := bufio.NewReader(io.MultiReader(parts...)); err == nil; {
		var line []byte
		var e Entry
		if line, err = lines.ReadBytes('\n'); json.Unmarshal(line, &e) == nil && !e.isMark() {
			each(e)
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

type openFile struct {
	*os.File
	size int64
}

// open returns the files of a service as they are now. The caller closes them, also after an error.
func (f *Files) open(serviceID string) (files []openFile, size, written int64, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	older, newer := f.paths(serviceID)
	for _, path := range []string{older, newer} {
		file, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return files, 0, 0, err
		}
		end, _ := file.Seek(0, io.SeekEnd) // it is a regular file
		files, size = append(files, openFile{file, end}), size+end
	}
	return files, size, f.written[serviceID], nil
}
