package leaderconn

import (
	"errors"
	"fmt"
	"syscall"
	"time"
)

// NotLeaderError is the response of a manager that is not the leader.
type NotLeaderError struct {
	Addr   string // of the manager
	Leader string // the leader's address, "" if the manager knows no leader
}

func (e *NotLeaderError) Error() string {
	if e.Leader == "" {
		return fmt.Sprintf("manager %s does not know of a leader", e.Addr)
	}
	return fmt.Sprintf("manager %s says that the leader is %s", e.Addr, e.Leader)
}

// unavailableError is the response of a manager that cannot accept sessions at the moment.
type unavailableError struct {
	error
	retryAfter time.Duration
}

func (e *unavailableError) Unwrap() error { return e.error }

// managerError is the reason why one manager accepted no session.
type managerError struct {
	addr string
	error
}

func (e *managerError) Unwrap() error { return e.error }

// ManagerErrors returns the errors in an error of [Connect] by the address of the manager. It returns nil for errors
// of other functions.
func ManagerErrors(err error) map[string]error {
	joined, _ := err.(interface{ Unwrap() []error })
	if joined == nil {
		return nil
	}
	all := map[string]error{}
	for _, err := range joined.Unwrap() {
		if m, ok := errors.AsType[*managerError](err); ok {
			all[m.addr] = m.error
		}
	}
	return all
}

// RetryAfter returns the pause that a busy leader has asked for in an error of [Connect], or 0.
func RetryAfter(err error) (pause time.Duration) {
	for _, err := range ManagerErrors(err) {
		if u, ok := errors.AsType[*unavailableError](err); ok {
			pause = max(pause, u.retryAfter)
		}
	}
	return pause
}

// mayKnowLeaderSoon reports whether the manager that responded with err should be asked again: it has no leader yet,
// names one that may be dead, or is restarting.
func mayKnowLeaderSoon(err error) bool {
	_, notLeader := errors.AsType[*NotLeaderError](err)
	_, unavailable := errors.AsType[*unavailableError](err)
	return notLeader || unavailable || errors.Is(err, syscall.ECONNREFUSED)
}
