package agent

import (
	"context"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// searchPause is the least time between two searches for a successor of an unresponsive leader.
const searchPause = 200 * time.Millisecond

// replaceUnresponsiveLeader looks for a new session whenever the leader is unresponsive, and returns errLeaderTimeout
// when it has one. Until then the present session continues: the leader may only be busy, and a new session would add
// to its work.
func (s *session) replaceUnresponsiveLeader(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-s.searchDue:
		}
		s.a.log.Info("leader is not responding; looking for another", "leader", s.leader,
			"effect", "containers keep running",
			"todo", "if this repeats, check the leader's load and network")
		s.a.dataPlane.SetLeaderless(true)
		if conn := s.searchWhileUnresponsive(ctx); conn != nil {
			s.a.next.Store(conn)
			return errLeaderTimeout
		}
		if ctx.Err() == nil {
			s.a.dataPlane.SetLeaderless(false)
		}
	}
}

// searchWhileUnresponsive returns a connection to a leader, or nil when the present leader is heard again or ctx ends.
// The present leader is asked too, because only the connection may be broken.
func (s *session) searchWhileUnresponsive(ctx context.Context) *leaderConn {
	for pause := s.a.reconnectDelay(); retry.Sleep(ctx, pause) && s.leaderUnresponsive.Load(); {
		if conn, err := s.a.connect(ctx); err == nil {
			if conn.addr != s.leader || s.leaderUnresponsive.Load() {
				return conn
			}
			_ = conn.Close()
		}
		pause = searchPause + s.a.reconnectDelay()
	}
	return nil
}
