package logretention

import (
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// This file reads the retained logs of removed containers: it selects the chunks (compressed parts of a log, see
// chunk.go) that match a request, and merges their lines by time. The request's Kept field selects services and tasks.
// TailOfAll applies the tail to all tasks together, not to each.

// reading is one call of [Store.Read].
type reading struct {
	protocol.LogRequest
	from, to int64 // in Unix nanoseconds
	problem  error // the first file that could not be read
}

// Read calls each for the retained lines that req.Kept asks for, in the order of time. With req.Kept.TailOfAll it may
// pass more lines than the tail. A damaged file is reported after the lines of the others.
func (s *Store) Read(req protocol.LogRequest, each func(protocol.LogMessage) error) error {
	r := &reading{LogRequest: req, to: math.MaxInt64}
	since, _ := time.Parse(time.RFC3339Nano, req.Since) // zero if there is none
	if limits := s.Limits(); limits.Age > 0 && time.Since(since) > limits.Age {
		since = time.Now().Add(-limits.Age)
	}
	r.from = int64(since.Sub(time.Unix(0, 0))) // unlike UnixNano, this does not overflow
	if !req.Kept.Until.IsZero() {
		r.to = int64(req.Kept.Until.Sub(time.Unix(0, 0)))
	}
	files, err := s.files()
	if err != nil {
		return err
	}
	slices.SortFunc(files, func(a, b file) int { return b.newest.Compare(a.newest) })
	n, noTail := strconv.Atoi(req.Tail)
	var chunks []chunk
	counted := 0
	for _, f := range files {
		if req.Kept.Includes(f.service) && !f.newest.Before(time.Unix(0, r.from).Truncate(time.Second)) {
			chunks = r.scan(chunks, filepath.Join(s.dir, f.name), f.service)
		}
		if noTail == nil && req.Kept.TailOfAll && len(chunks) > 2*counted {
			counted = len(chunks)
			r.tail(dropDuplicateCopies(slices.Clone(chunks)), n) // so that files before the tail are not read
		}
	}
	if chunks = dropDuplicateCopies(chunks); noTail == nil {
		chunks = r.tail(chunks, n)
	}
	return cmp.Or(r.merge(chunks, each), r.problem)
}

// scan appends the chunks of a file that may have lines for the request.
func (r *reading) scan(chunks []chunk, path, service string) []chunk {
	f, err := os.Open(path)
	if err == nil {
		defer f.Close()
		err = scanChunks(f, func(c chunk) {
			if c.Last >= r.from && c.First <= r.to && strings.HasPrefix(c.Task, r.Kept.Task) {
				c.path, c.service = path, service
				chunks = append(chunks, c)
			}
		})
	}
	r.recordError(path, err)
	return chunks
}

// recordError records the first error. It ignores a file that was removed in the meantime.
func (r *reading) recordError(path string, err error) {
	if err != nil && r.problem == nil && !errors.Is(err, fs.ErrNotExist) {
		r.problem = fmt.Errorf("cannot read all logs in %s: %w; if this repeats, remove that file", path, err)
	}
}

// dropDuplicateCopies leaves the most complete copy of each container's log. It returns the chunks with the latest
// first.
func dropDuplicateCopies(chunks []chunk) []chunk {
	slices.SortFunc(chunks, func(a, b chunk) int {
		return cmp.Or(cmp.Compare(b.Last, a.Last), b.Number-a.Number, b.Lines-a.Lines)
	})
	chosen := map[[2]string]uint32{}
	for _, c := range slices.Backward(chunks) {
		chosen[[2]string{c.Task, c.Container}] = c.Attempt
	}
	return slices.DeleteFunc(chunks, func(c chunk) bool { return chosen[[2]string{c.Task, c.Container}] != c.Attempt })
}

// tail leaves the chunks that have the last n lines of each task, or of all. The latest chunk must be the first.
// For the last lines of all, it moves r.from to where they begin.
func (r *reading) tail(chunks []chunk, n int) []chunk {
	if !r.Kept.TailOfAll {
		later := map[string]int{}
		for i, c := range chunks {
			later[c.Task] += c.Lines
			chunks[i].skip = max(0, later[c.Task]-n)
		}
		return slices.DeleteFunc(chunks, func(c chunk) bool { return c.skip >= c.Lines })
	}
	from := int64(math.MaxInt64)
	for _, c := range chunks {
		if n <= 0 && c.Last < from && r.Stdout && r.Stderr {
			r.from = max(r.from, from)
			break
		}
		if n > 0 && c.Last <= r.to {
			n, from = n-c.Lines, min(from, c.First)
		}
	}
	return slices.DeleteFunc(chunks, func(c chunk) bool { return c.Last < r.from })
}

// merge passes on the lines of the chunks. It reads a chunk when the time of its first line has come.
func (r *reading) merge(chunks []chunk, each func(protocol.LogMessage) error) error {
	slices.SortFunc(chunks, func(a, b chunk) int { return cmp.Or(cmp.Compare(a.First, b.First), a.Number-b.Number) })
	var open [][]protocol.LogMessage // in the order of the chunks, which decides between lines of the same time
	var unzip gzip.Reader
	for len(chunks)+len(open) > 0 {
		next, at := -1, int64(math.MaxInt64)
		for i, lines := range open {
			if t := lines[0].Timestamp.UnixNano(); next < 0 || t < at {
				next, at = i, t
			}
		}
		if next < 0 || len(chunks) > 0 && chunks[0].First < at {
			lines, err := chunks[0].lines(&unzip)
			if r.recordError(chunks[0].path, err); len(lines) > 0 {
				open = append(open, lines)
			}
			chunks = chunks[1:]
			continue
		}
		m := open[next][0]
		if open[next] = open[next][1:]; len(open[next]) == 0 {
			open = slices.Delete(open, next, next+1)
		}
		if !r.Details {
			m.Details = ""
		}
		if at >= r.from && at <= r.to && (m.Stream == "stdout" && r.Stdout || m.Stream == "stderr" && r.Stderr) {
			if err := each(m); err != nil {
				return err
			}
		}
	}
	return nil
}
