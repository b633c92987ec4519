package logs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
)

const (
	// lineBuffer is how many lines are buffered between the nodes and the client before the nodes have to wait.
	lineBuffer = 256
	// watchPause is the pause before a watch that lagged is replaced.
	watchPause = 25 * time.Millisecond
	// resumeDelay is the delay before an interrupted log is resumed: its node was away, or its container did not exist
	// yet.
	resumeDelay = time.Second
	// nodeTimeout is how long a node may send nothing of a log that is read to its end. Then its engine is taken to
	// hang, and the log is given without it.
	nodeTimeout = 10 * time.Second
	// untilDelay is how long a followed log waits for lines that were written just before its end.
	untilDelay = time.Second
	// overlapTail is how many of a task's last lines are searched for the end of its history. Without a tail, an engine
	// reads the whole log to find a time.
	overlapTail = "200"
)

// Stream reads the logs of several tasks, each from its node, and writes them as one. The subject (a task, service or
// stack) selects the tasks. Their history is the lines that already exist (history.go). The lines of one task keep
// their order. The lines of different tasks are in the order of their times.
type Stream struct {
	manager Manager
	query   Query
	subject Subject
	out     *Writer
	lines   chan line
	readers sync.WaitGroup
	ended   chan struct{} // has an element after a reader has ended

	mu     sync.Mutex
	latest map[string]*cluster.Task // guarded by mu; the tasks of the subject, as they were last seen
	nodes  map[string]*cluster.Node // guarded by mu; written only by the goroutine of Run
	active int                      // guarded by mu; readers that have not ended

	// The fields below belong to the goroutine of Run.

	sources map[string]bool // ids of the services or the task that may still add lines
	started map[string]bool // by task id; existing tasks whose log has been read, or is being read
	waiting sorter
}

// NewStream returns a Stream that writes to out.
func NewStream(m Manager, q Query, subject Subject, out *Writer) *Stream {
	q.Follow = q.Follow && !subject.Removed // nothing follows, and a mistyped name must get its error
	return &Stream{
		manager: m,
		query:   q,
		subject: subject,
		out:     out,
		lines:   make(chan line, lineBuffer),
		ended:   make(chan struct{}, 1),
		latest:  map[string]*cluster.Task{},
		nodes:   map[string]*cluster.Node{},
		started: map[string]bool{},
	}
}

// Run writes until the logs end. With follow it writes until the subject is removed and its logs are read, the client
// is gone, ctx ends, or isManager returns false.
func (s *Stream) Run(ctx context.Context, isManager func() bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer func() { cancel(); s.readers.Wait() }()
	start, _, stop := s.manager.Watch()
	stop()
	if err := s.begin(ctx, start); err != nil {
		_ = s.out.systemError(err.Error()) // fails if the client is gone
		_ = s.out.flush()
		return
	}
	if !s.query.Until.IsZero() {
		defer time.AfterFunc(time.Until(s.query.Until.Add(untilDelay)), cancel).Stop()
	}
	for s.query.Follow {
		start, changes, stop := s.manager.Watch()
		for _, t := range s.reset(start) {
			s.start(ctx, t, "all", time.Time{})
		}
		err := s.follow(ctx, changes)
		stop()
		if s.writeAndFlush(s.waiting.all()) != nil || err != nil || !isManager() {
			return
		}
		if !retry.Sleep(ctx, watchPause) { // the watch lagged: the next snapshot has the changes that were missed
			return
		}
	}
}

// begin writes the history of the tasks that exist at first and, with follow, starts to read what comes after it. The
// query's tail applies only to them: later tasks are shown from their first line on.
func (s *Stream) begin(ctx context.Context, snap *cluster.Snapshot) error {
	tasks := s.reset(snap)
	if !s.query.Follow || (s.query.Merged || s.query.ReachesBack()) && s.query.Tail != "0" {
		all, err := s.writeHistory(ctx, snap, tasks)
		if err != nil || !s.query.Follow {
			return cmp.Or(err, s.missing(all))
		}
		for _, h := range all {
			switch {
			case h.retainedOn != nil && h.err != nil: // clients stop reading at an error
				text := "miniswarm: " + retainedLogsProblem(h) + "\n"
				note := protocol.LogMessage{Timestamp: time.Now(), Stream: "stderr", Data: []byte(text)}
				if err := s.writeAndFlush([]line{{task: h.task, LogMessage: note}}); err != nil {
					return err
				}
			case h.retainedOn != nil:
			case h.err == nil && cluster.Terminal(h.task.Status.State):
				s.started[h.task.ID] = true
			case h.err == nil || !h.last.IsZero():
				s.start(ctx, h.task, "all", h.last)
			}
		}
	}
	for _, t := range tasks {
		if hasReached(t, swarm.TaskStateStarting) {
			s.start(ctx, t, s.query.Tail, time.Time{})
		}
	}
	return nil
}

// errComplete ends a log that has reached Query.Until, or whose subject is removed and whose logs are all read.
var errComplete = errors.New("the log is complete")

// follow writes lines and starts to read the logs of new tasks. It returns nil when the watch ends, and an error when
// the log is complete, the client is gone or ctx ends.
func (s *Stream) follow(ctx context.Context, changes <-chan []cluster.Event) (err error) {
	var due <-chan time.Time // nil while no line waits
	for err == nil {
		if s.isComplete() && len(s.lines) == 0 {
			return errComplete
		}
		if due == nil && len(s.waiting.lines) > 0 {
			due = time.After(sortDelay)
		}
		select {
		case <-s.ended:
		case <-ctx.Done():
			return ctx.Err()
		case l := <-s.lines:
			if s.waiting.add(l); s.waiting.size > maxSorted {
				err = s.writeAndFlush(s.waiting.due())
			}
			l.release()
		case <-due:
			due, err = nil, s.writeAndFlush(s.waiting.due())
		case batch, ok := <-changes:
			if !ok {
				return nil
			}
			for i := range batch {
				s.observe(&batch[i])
				if t, ok := batch[i].New.(*cluster.Task); ok && s.subject.includes(t) {
					s.start(ctx, t, "all", time.Time{})
				}
			}
		}
	}
	return err
}

// reset takes over the state of a snapshot, and returns the tasks of the subject.
func (s *Stream) reset(snap *cluster.Snapshot) []*cluster.Task {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.latest)
	clear(s.nodes)
	for n := range snap.Nodes() {
		s.nodes[n.ID] = n
	}
	s.sources = s.subject.Sources(snap)
	tasks := s.subject.tasks(snap)
	for _, t := range tasks {
		s.latest[t.ID] = t
	}
	maps.DeleteFunc(s.started, func(id string, _ bool) bool {
		t := snap.Task(id)
		return t == nil || s.latest[id] == nil && !s.subject.includes(t)
	})
	return tasks
}

// observe takes over one change.
func (s *Stream) observe(ev *cluster.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.sources, ev.ID()); s.subject.isSource(ev.New) {
		s.sources[ev.ID()] = true
	}
	switch o := ev.New.(type) {
	case *cluster.Task:
		if s.subject.includes(o) {
			s.latest[o.ID] = o
		}
	case *cluster.Node:
		s.nodes[o.ID] = o
	case nil:
		delete(s.latest, ev.ID())
		delete(s.nodes, ev.ID())
		delete(s.started, ev.ID()) // ids are not used again
	}
}

// start starts to follow a task's log, unless the task has no node or was started before. The log begins after last
// or, if that is zero, with the tail.
func (s *Stream) start(ctx context.Context, t *cluster.Task, tail string, last time.Time) {
	if s.started[t.ID] || !hasReached(t, swarm.TaskStateAssigned) {
		return
	}
	s.started[t.ID] = true
	s.mu.Lock()
	s.active++
	s.mu.Unlock()
	s.readers.Go(func() {
		s.read(ctx, t, tail, last)
		s.mu.Lock()
		s.active--
		s.mu.Unlock()
		pacing.Send(s.ended) // follow has not seen the last one yet
	})
}

// isComplete reports whether all logs are read and no further tasks can come.
func (s *Stream) isComplete() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.sources) == 0 && s.active == 0
}

// read follows a task's log. It resumes the log after each interruption until the task has ended.
func (s *Stream) read(ctx context.Context, t *cluster.Task, tail string, last time.Time) {
	reported := false
	each := func(m protocol.LogMessage) error {
		last, reported = later(last, m.Timestamp), false
		return send(ctx, s.lines, line{task: t, LogMessage: m, order: last})
	}
	if !last.IsZero() && s.readAfterHistory(ctx, t, last, each) == nil && s.hasEnded(t) {
		return
	}
	for {
		req := s.query.request(t.ID, time.Time{})
		if req.Tail = tail; !last.IsZero() {
			req = s.query.request(t.ID, last.Add(time.Nanosecond))
		}
		err := readTask(ctx, s.manager, t, req, each)
		electing := errors.Is(err, errLeaderGone)
		if !reported && !electing && s.isWorthReport(t, err) && ctx.Err() == nil {
			// Clients stop reading at an error, so it becomes a line of the task.
			text := fmt.Sprintf("miniswarm: cannot read this task's log: %v; retrying until the task ends\n", err)
			note := protocol.LogMessage{Timestamp: time.Now(), Stream: "stderr", Data: []byte(text)}
			reported = send(ctx, s.lines, line{task: t, LogMessage: note, order: last}) == nil
		}
		if s.hasEnded(t) && !electing {
			return
		}
		if !retry.Sleep(ctx, resumeDelay) {
			return
		}
	}
}

var errNoOverlap = errors.New("the end of the history is not among the last lines")

// readAfterHistory follows a log from the line after last, if that line is among the task's last lines.
func (s *Stream) readAfterHistory(
	ctx context.Context, t *cluster.Task, last time.Time, each func(protocol.LogMessage) error,
) error {
	req := s.query.request(t.ID, last)
	req.Tail = overlapTail
	overlaps, passed := false, false
	return readTask(ctx, s.manager, t, req, func(m protocol.LogMessage) error {
		switch passed = passed || m.Timestamp.After(last); {
		case !passed:
			overlaps = true
			return nil
		case !overlaps:
			return errNoOverlap
		}
		return each(m)
	})
}

// hasEnded reports whether a task has ended or was removed.
func (s *Stream) hasEnded(t *cluster.Task) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.latest[t.ID]
	return now == nil || cluster.Terminal(now.Status.State)
}

// isWorthReport reports whether an error means that a log is missing. The container of a new task may not exist yet,
// that of an ended task may be removed, and the logs of a removed node are gone for good.
func (s *Stream) isWorthReport(t *cluster.Task, err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, node := s.latest[t.ID], s.nodes[t.NodeID]
	return err != nil && (node != nil && node.Status.State == swarm.NodeStateDown ||
		now != nil && now.Status.State == swarm.TaskStateRunning || errors.As(err, new(*timeoutError)))
}

func (s *Stream) write(l line) error {
	if s.query.isTooLate(l.LogMessage) {
		return nil
	}
	return s.out.line(l.task, s.nodes[l.task.NodeID], l.LogMessage)
}

// writeAndFlush writes lines and sends all written lines to the client.
func (s *Stream) writeAndFlush(lines []line) error {
	for _, l := range lines {
		if err := s.write(l); err != nil {
			return err
		}
	}
	return s.out.flush()
}
