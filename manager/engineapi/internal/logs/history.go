package logs

import (
	"cmp"
	"container/heap"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// This file writes the existing lines of several tasks' logs in time order: one goroutine reads each log from its node,
// and a heap merges them. logstream.go follows new lines afterwards.

const (
	// taskBuffer is how many lines of a task wait for their turn before its node has to wait.
	taskBuffer = 32
	// maxTail limits the memory for the last lines of several tasks.
	maxTail = 128 << 20
)

var errTailTooLong = fmt.Errorf(
	"the lines for this --tail exceed the %d MiB that a manager collects in memory; "+
		"use a smaller number, or --tail all, which streams the lines instead",
	maxTail>>20)

// history is what a task has logged so far, or what a node keeps of removed tasks.
type history struct {
	task       *cluster.Task
	retainedOn *cluster.Node // nil for an existing task
	rank       int           // decides between lines of the same time
	lines      chan line     // closed at the end
	next       line
	open       bool // next is valid

	// These are valid once lines is closed.
	last time.Time // of the latest line
	err  error
}

// advance waits for the next line. It returns false at the end.
func (h *history) advance() bool {
	h.next.release()
	h.next, h.open = <-h.lines
	return h.open
}

// byTime is a heap with the earliest next line on top.
type byTime []*history

func (h byTime) Len() int      { return len(h) }
func (h byTime) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h byTime) Less(i, j int) bool {
	return cmp.Or(h[i].next.Timestamp.Compare(h[j].next.Timestamp), h[i].rank-h[j].rank) < 0
}
func (h *byTime) Push(x any) { *h = append(*h, x.(*history)) }
func (h *byTime) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// addAll waits for the first line of each history, and adds those that have one.
func (h *byTime) addAll(all []*history) {
	for _, one := range all {
		if one.advance() {
			heap.Push(h, one)
		}
	}
}

// writeHistory writes what the tasks have logged so far, in the order of time. It holds only a few lines of each task.
func (s *Stream) writeHistory(ctx context.Context, snap *cluster.Snapshot, tasks []*cluster.Task) ([]*history, error) {
	var all []*history
	for _, t := range tasks {
		if s.query.hasHistory(t) {
			h := &history{task: t, rank: len(all), lines: make(chan line, taskBuffer)}
			all = append(all, h)
			req := s.query.request(t.ID, time.Time{})
			if !s.query.Until.IsZero() && req.Tail != "0" {
				req.Tail = "all"
			}
			s.readers.Go(func() { s.readHistory(ctx, h, req, func(protocol.LogMessage) *cluster.Task { return t }) })
		}
	}
	var open byTime
	open.addAll(all)
	retained := s.retainedHistories(ctx, snap, all)
	open.addAll(retained)
	all = append(all, retained...)
	var last tail
	write := s.write
	if n, err := strconv.Atoi(s.query.Tail); err == nil && s.query.countsTogether() &&
		(len(open) > 1 || s.query.ReachesBack()) {
		last.limit, write = n, last.add
	}
	for len(open) > 0 {
		if err := write(open[0].next); err != nil {
			return nil, err
		}
		if open[0].advance() {
			heap.Fix(&open, 0)
		} else {
			heap.Pop(&open)
		}
	}
	return all, cmp.Or(ctx.Err(), s.writeAndFlush(last.lines))
}

// timeoutError says that a node has sent nothing for nodeTimeout.
type timeoutError struct{ node string }

func (e *timeoutError) Error() string {
	return fmt.Sprintf("node %s has not answered for %s", e.node, nodeTimeout)
}

// readHistory reads a log without following it. The node always has something to send: the next line, or the end.
// taskOf returns the task of a line, or nil to leave the line out.
func (s *Stream) readHistory(
	ctx context.Context, h *history, req protocol.LogRequest, taskOf func(protocol.LogMessage) *cluster.Task,
) {
	defer close(h.lines)
	req.Follow = false
	ctx, cancel := context.WithCancelCause(ctx)
	timeout := time.AfterFunc(nodeTimeout, func() { cancel(&timeoutError{h.task.NodeID}) })
	defer func() { timeout.Stop(); cancel(nil) }()
	h.err = readTask(ctx, s.manager, h.task, req, func(m protocol.LogMessage) error {
		timeout.Stop() // a slow client is not the node's fault
		defer timeout.Reset(nodeTimeout)
		t := taskOf(m)
		switch {
		case s.query.isTooLate(m):
			return errComplete
		case t == nil:
			return nil
		}
		h.last = later(h.last, m.Timestamp)
		return send(ctx, h.lines, line{task: t, LogMessage: m})
	})
	if errors.Is(h.err, errComplete) {
		h.err = nil
	}
	if timedOut, ok := errors.AsType[*timeoutError](context.Cause(ctx)); ok && h.err != nil {
		h.err = timedOut
	}
}

// missing returns Docker's warning about logs that could not be read, or nil.
func (s *Stream) missing(all []*history) error {
	var reasons []string
	advice := ""
	for _, h := range all {
		brokeOff := h.err != nil && !h.last.IsZero()
		switch {
		case h.retainedOn != nil && h.err != nil:
			reasons = append(reasons, retainedLogsProblem(h))
		case brokeOff || s.isWorthReport(h.task, h.err):
			reasons = append(reasons, h.err.Error())
		default:
			continue
		}
		if errors.Is(h.err, errLeaderGone) {
			advice = "; try again, and if this repeats, run 'miniswarm doctor'"
		}
	}
	found := slices.ContainsFunc(all, func(h *history) bool { return !h.last.IsZero() })
	if len(reasons) == 0 && s.subject.Removed && !found {
		return fmt.Errorf("no such task or service: %s, and no node keeps lines of such a task from that time",
			s.subject.ID)
	}
	if len(reasons) == 0 {
		return nil
	}
	slices.Sort(reasons)
	return errors.New("warning: incomplete log stream. some logs could not be retrieved for the following reasons: " +
		strings.Join(slices.Compact(reasons), ", ") + advice)
}

// tail keeps the last lines.
type tail struct {
	limit, size int
	lines       []line
}

func (t *tail) add(l line) error {
	t.lines, t.size = append(t.lines, l), t.size+l.size()
	if len(t.lines) > t.limit {
		t.size -= t.lines[0].size()
		t.lines[0] = line{}
		t.lines = t.lines[1:]
	}
	if t.size > maxTail {
		return errTailTooLong
	}
	return nil
}
