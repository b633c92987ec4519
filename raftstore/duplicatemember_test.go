package raftstore

import (
	"net"
	"testing"
)

func TestACopiedMemberIsDetected(t *testing.T) {
	type connection struct {
		boot               string
		refused, duplicate bool // the connection is refused; the connection proves that there is a copy
	}
	const gone = "" // the present connection ends
	for _, c := range []struct {
		name  string
		calls []connection
	}{
		{"the same run connects again", []connection{{"a", false, false}, {"a", false, false}, {"a", false, false}}},
		{"restarts", []connection{{"a", false, false}, {"b", false, false}, {"c", false, false}, {"c", false, false}}},
		{"a copy", []connection{{"a", false, false}, {"b", false, false}, {"a", false, true}, {"b", true, false},
			{"a", false, false}, {"b", true, false}}},
		{"a copy while the original is away", []connection{{"a", false, false}, {"b", false, false},
			{"a", false, true}, {gone, false, false}, {"b", false, false}}},
		{"a restart after a break", []connection{{"a", false, false}, {gone, false, false}, {"b", false, false},
			{gone, false, false}, {"c", false, false}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := &incomingStreams{}
			defer s.close()
			var last net.Conn
			for i, step := range c.calls {
				if step.boot == gone {
					s.remove(1, last)
					continue
				}
				if got := s.refuses(1, step.boot); got != step.refused {
					t.Fatalf("connection %d of run %s: refused %v", i, step.boot, got)
				}
				if step.refused {
					continue
				}
				conn, peer := net.Pipe()
				defer peer.Close()
				if stopped, duplicate := s.add(1, step.boot, conn); stopped || duplicate != step.duplicate {
					t.Fatalf("connection %d of run %s: stopped %v, duplicate %v", i, step.boot, stopped, duplicate)
				}
				if step.duplicate && s.refusedAddr(1) == "" {
					t.Errorf("connection %d of run %s: the copy's address is unknown", i, step.boot)
				}
				last = conn
			}
		})
	}
}
