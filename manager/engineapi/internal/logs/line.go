package logs

import (
	"context"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// This file passes log lines from the readers, one goroutine for each task, to the goroutine that merges them into the
// client's stream. It bounds their memory, and delays new lines briefly to sort them across nodes.

const (
	// longLine is the length from which on a reader waits until its line is taken. Buffers count lines, not bytes.
	longLine = 16 << 10
	// lineOverhead is the memory of a line besides its text and details.
	lineOverhead = 144
	// sortDelay is how long a new line waits for earlier lines from other nodes.
	sortDelay = 100 * time.Millisecond
	// maxSorted limits the memory of the lines that wait.
	maxSorted = 4 << 20
)

// line is one line of a task's log.
type line struct {
	task *cluster.Task
	protocol.LogMessage
	// order is the latest time in the task's log up to this line. Unlike the line's own time it never goes back.
	order time.Time
	taken chan struct{} // nil for a short line
}

func (l *line) size() int { return len(l.Data) + len(l.Details) + lineOverhead }

// release lets the reader of the line go on.
func (l *line) release() {
	if l.taken != nil {
		close(l.taken)
	}
}

// send passes a line to the receiver, which releases it.
func send(ctx context.Context, to chan<- line, l line) error {
	if len(l.Data) >= longLine {
		l.taken = make(chan struct{})
	}
	select {
	case to <- l:
	case <-ctx.Done():
	}
	if l.taken != nil {
		select {
		case <-l.taken:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// sorter puts new lines into the order of time. It does not compare their times with this machine's clock, so a node
// with a wrong clock delays nothing.
type sorter struct {
	lines []line
	size  int
	seen  time.Time // the latest line that was waiting at the last call of due
}

func (s *sorter) add(l line) { s.lines, s.size = append(s.lines, l), s.size+l.size() }

// due removes and returns the lines that were waiting at the last call, and all earlier ones.
func (s *sorter) due() []line {
	slices.SortStableFunc(s.lines, func(a, b line) int { return a.order.Compare(b.order) })
	all, until := s.lines, s.seen
	*s = sorter{}
	for _, l := range all {
		if l.order.After(until) {
			s.add(l)
			s.seen = l.order
		}
	}
	return all[:len(all)-len(s.lines)]
}

// all removes and returns all lines.
func (s *sorter) all() []line { return append(s.due(), s.due()...) }
