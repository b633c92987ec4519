package volumehost

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/events"

	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// writeWatch detects containers that begin to write to volumes while a copy or export reads them, which would make the
// result inconsistent. It follows the engine's mount and unpause events.
type writeWatch struct {
	host    *Host
	volumes []volume
	code    volumecopy.Code // of the refusal if something does
	// ctx ends when the watch does.
	ctx    context.Context
	cancel context.CancelCauseFunc
	done   chan struct{}
	began  time.Time
	// paused are the writers that are paused, by whomever.
	paused []string

	mu      sync.Mutex
	resumed []string // guarded by mu; containers
}

// watchWrites begins to watch. The caller then makes sure that no writer is active, and calls stop at the end.
func (h *Host) watchWrites(ctx context.Context, code volumecopy.Code, volumes ...volume) (*writeWatch, error) {
	s := &writeWatch{host: h, volumes: volumes, code: code, done: make(chan struct{}), began: time.Now()}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	opened, since := make(chan struct{}), s.began.UnixNano()
	go func() {
		defer close(s.done)
		err := h.engine.MountsAndUnpauses(s.ctx, func() { close(opened) }, func(m events.Message) {
			if m.TimeNano >= since {
				s.event(m)
			}
		})
		s.cancel(fmt.Errorf("cannot follow the engine's events: %v", err))
	}()
	select {
	case <-opened:
		return s, nil
	case <-s.done:
		return nil, context.Cause(s.ctx)
	}
}

func (s *writeWatch) event(m events.Message) {
	if m.Action == events.ActionUnPause {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.resumed = append(s.resumed, m.Actor.ID)
	} else if m.Actor.Attributes["read/write"] != "false" &&
		slices.ContainsFunc(s.volumes, func(v volume) bool { return v.name == m.Actor.ID }) {
		s.cancel(s.spoiled(fmt.Sprintf("container %.12s began to use it", m.Actor.Attributes["container"])))
	}
}

func (s *writeWatch) spoiled(why string) error {
	return volumecopy.Refuse(s.code, "volume %s may have changed while it was read: %s; try again",
		s.volumes[0].name, why)
}

// confirm returns nil if nothing has written since the watch began. read has the figures of the reading.
func (s *writeWatch) confirm(read treecopy.Stats) error {
	users, err := s.host.users(s.ctx, s.volumes...)
	if err := cmp.Or(context.Cause(s.ctx), err); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range users {
		started, _ := time.Parse(time.RFC3339Nano, u.state.StartedAt) // a bind mount has no event
		hasRun := slices.Contains(s.resumed, u.ID) || !u.Running && started.After(s.began)
		if u.Writes && (u.active() && !u.Paused || hasRun) {
			return s.spoiled("container " + u.Name + " was started, resumed or stopped")
		}
	}
	for _, id := range s.paused {
		if !slices.ContainsFunc(users, func(u user) bool { return u.ID == id && u.Paused }) {
			return s.spoiled(fmt.Sprintf("container %.12s was stopped", id))
		}
	}
	if read.Unsteady > 0 {
		return s.spoiled("a program outside of its containers writes to it")
	}
	return nil
}

func (s *writeWatch) stop() {
	s.cancel(nil)
	<-s.done
}
