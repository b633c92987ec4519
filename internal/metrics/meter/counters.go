package meter

import (
	"bytes"
	"math"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// This file has the helpers that read numbers from the files in /proc and cgroups, and turn cumulative counters into
// differences between two samples.

// Numbers in this package are NaN if they are unknown. So is whatever is computed from them.
var unknown = math.NaN()

// file is an open file of the kernel. The zero value is a missing one. It is not an os.File, which would add each file
// to the runtime's poller and read it twice.
type file struct {
	fd   int
	open bool
}

// files opens files, and closes them together.
type files []file

func (all *files) open(dir, name string) file {
	if dir == "" {
		return file{}
	}
	fd, err := unix.Open(dir+"/"+name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return file{}
	}
	*all = append(*all, file{fd, true})
	return file{fd, true}
}

func (all *files) close() {
	for _, f := range *all {
		_ = unix.Close(f.fd)
	}
	*all = nil
}

// buffer holds the text of one file at a time.
type buffer []byte

// read returns what a file says now, nil if it cannot be read. The next read overwrites the text.
func (b *buffer) read(f file) []byte {
	for f.open {
		n, err := unix.Pread(f.fd, *b, 0)
		switch {
		case err == unix.EINTR:
		case err != nil:
			return nil
		case n < len(*b):
			return (*b)[:n]
		default:
			*b = make(buffer, max(4096, 2*n))
		}
	}
	return nil
}

// number returns the first word of a text as a number.
func number(text []byte) float64 {
	for word := range bytes.FieldsSeq(text) {
		if n, err := strconv.ParseInt(string(word), 10, 64); err == nil {
			return float64(n)
		}
		break
	}
	return unknown
}

// after returns the rest of the first line that begins with a prefix, nil if there is none.
func after(text []byte, prefix string) []byte {
	for line := range bytes.Lines(text) {
		if len(line) >= len(prefix) && string(line[:len(prefix)]) == prefix {
			return line[len(prefix):]
		}
	}
	return nil
}

// stalled returns the seconds in which some thread has waited, from the text of a pressure file.
func stalled(text []byte) float64 {
	_, total, _ := bytes.Cut(after(text, "some "), []byte("total="))
	return number(total) / 1e6
}

// counter remembers the last reading of a number that only grows.
type counter struct {
	last float64
	read bool
}

// growth returns by how much the number has grown. That is unknown at first, and if the counter was reset.
func (c *counter) growth(now float64) float64 {
	grown, read := now-c.last, c.read
	c.last, c.read = now, true
	if !read || grown < 0 {
		return unknown
	}
	return grown
}

// stopwatch measures the time between samples.
type stopwatch struct{ last time.Time }

// lap returns the seconds since the last call.
func (s *stopwatch) lap(now time.Time) float64 {
	last := s.last
	if s.last = now; last.IsZero() {
		return unknown
	}
	return now.Sub(last).Seconds()
}

// share returns a part of a whole. Counters are not read at the same instant, so the part may seem to be larger.
func share(part, whole float64) usage.Value {
	if part == 0 && whole == 0 {
		return usage.Known(0)
	}
	return usage.Known(min(part/whole, 1))
}
