package dispatcher

import (
	"testing"
	"time"
)

func TestWhichHeartbeatsConfirmTasks(t *testing.T) {
	s := &session{d: New(Config{}), nodeID: "n1"}
	s.confirmation.interval.Store(int64(time.Second))
	s.confirmation.lastHeartbeat = time.Unix(0, 0)
	for _, step := range []struct {
		name             string
		second           int64
		reported, stored uint64
		want             int64
	}{
		{"nothing to store", 1, 0, 0, 1},
		{"a report is not stored yet", 2, 1, 0, 1},
		{"the store stays behind", 3, 2, 1, 2},
		{"all are stored", 4, 2, 2, 4},
		{"after a stall", 20, 2, 2, 4},
		{"the rest of the backlog", 20, 2, 2, 4},
		{"a node that is always late", 30, 2, 2, 30},
	} {
		earlier := s.d.Confirmed()
		before := earlier("n1", time.Time{})
		s.confirmation.lastReport = step.reported
		s.reportsStored.Store(step.stored)
		s.confirmTasks(time.Unix(step.second, 0))
		if got := s.d.Confirmed()("n1", time.Time{}).Unix(); got != step.want {
			t.Errorf("%s: confirmed until second %d, want %d", step.name, got, step.want)
		}
		if !earlier("n1", time.Time{}).Equal(before) {
			t.Errorf("%s: the heartbeat counts for an earlier snapshot", step.name)
		}
	}
}
