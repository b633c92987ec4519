package proxy

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// hangingSite has replicas named by one letter. They also leave requests with the header Poll unanswered.
type hangingSite struct {
	*rig
	visitor client
	listed  Table
	hung    atomic.Value // the letters
	sent    int
}

func withHangingSite(t *testing.T, names string, test func(*testing.T, *hangingSite)) {
	inVirtualTime(t, func(t *testing.T, r *rig) {
		s := &hangingSite{rig: r, visitor: r.client(2)}
		s.hung.Store("")
		var replicas []Replica
		for name := range strings.SplitSeq(names, "") {
			replicas = append(replicas, r.replica(name, func(w http.ResponseWriter, req *http.Request) {
				_, _ = io.Copy(io.Discard, req.Body)
				if strings.Contains(s.hung.Load().(string), name) || req.Header.Get("Poll") != "" {
					<-req.Context().Done()
				}
				fmt.Fprint(w, name)
			}))
		}
		s.listed = r.table(replicas...)
		r.apply(s.listed)
		s.visit(6, time.Second)
		test(t, s)
	})
}

// visit sends requests one at a time, each with a new query. It counts them by replica, and timeouts under "".
func (s *hangingSite) visit(n int, pause time.Duration) map[string]int {
	got := map[string]int{}
	for range n {
		s.sent++
		got[s.send(newRequest("GET", fmt.Sprint("/?n=", s.sent), nil), pause)]++
	}
	return got
}

func (s *hangingSite) send(req *http.Request, pause time.Duration) (replica string) {
	defer time.Sleep(pause)
	_, replica, _ = strings.Cut(s.visitor.within(2*time.Second, req), "200 ")
	return replica
}

func (s *hangingSite) expectReported(want string) {
	s.t.Helper()
	synctest.Wait()
	got := ""
	for _, c := range s.TakeCounts() {
		if c.Hung {
			got += c.TaskID
		}
	}
	if got != want {
		s.t.Errorf("reported as hung: %q, want %q", got, want)
	}
}

func TestAHungReplicaGetsOnlyTrials(t *testing.T) {
	for _, hung := range []string{"a", "ab"} {
		for _, pause := range []time.Duration{100 * time.Millisecond, time.Second, 5 * time.Minute} {
			withHangingSite(t, "abc", func(t *testing.T, s *hangingSite) {
				s.hung.Store(hung)
				if got := s.visit(300, pause); got[""] > 15*len(hung) {
					t.Errorf("%s hung, a request every %v: %v", hung, pause, got)
				}
				s.expectReported(hung)
				s.hung.Store("")
				s.visit(36, time.Second)
				expect(t, fmt.Sprint(s.visit(30, pause)), "map[a:10 b:10 c:10]")
				s.expectReported("")
			})
		}
	}
}

func TestABrieflyFrozenReplicaReturnsPromptly(t *testing.T) {
	withHangingSite(t, "abc", func(t *testing.T, s *hangingSite) {
		s.hung.Store("a")
		expect(t, fmt.Sprint(s.visit(16, 100*time.Millisecond)), "map[:2 ")
		s.expectReported("")
		s.hung.Store("")
		time.Sleep(3 * time.Second)
		expect(t, fmt.Sprint(s.visit(3, time.Millisecond)), "map[a:1 b:1 c:1]")
	})
}

func TestNoReplicaIsEjectedIfAllHang(t *testing.T) {
	for _, names := range []string{"a", "abc"} {
		withHangingSite(t, names, func(t *testing.T, s *hangingSite) {
			s.hung.Store("a")
			s.visit(30, time.Second)
			s.hung.Store(names)
			s.visit(30, time.Second)
			s.expectReported("")
			s.hung.Store("")
			if got := s.visit(len(names), time.Second); len(got) != len(names) || got[""] > 0 {
				t.Errorf("after the recovery of %s: %v", names, got)
			}
		})
	}
}

func TestAHungReplicaKeepsItsShareWhileVersionsAreCompared(t *testing.T) {
	withHangingSite(t, "abc", func(t *testing.T, s *hangingSite) {
		s.listed.Routes[0].ComparesVersions = true
		s.apply(s.listed)
		s.hung.Store("a")
		expect(t, fmt.Sprint(s.visit(30, time.Second)), "map[:10 b:10 c:10]")
	})
}

// With as many requests in a cycle as there are replicas, one replica gets all polls.
func TestAbandonedLongPollsAreNoHungReplica(t *testing.T) {
	for _, path := range []string{"/poll", "/"} {
		for pages := range 4 {
			withHangingSite(t, "abc", func(t *testing.T, s *hangingSite) {
				for range 50 {
					poll := newRequest("GET", path, nil)
					poll.Header.Set("Poll", "1")
					s.send(poll, time.Second)
					s.visit(pages, time.Second)
					s.expectReported("")
				}
			})
		}
	}
}

func TestStickyClientsLeaveAHungReplicaLateAndReturn(t *testing.T) {
	withHangingSite(t, "ab", func(t *testing.T, s *hangingSite) {
		s.listed.Routes[0].BySource = true
		s.apply(s.listed)
		get := func() string { return s.send(newRequest("GET", "/", nil), time.Second) }
		home := get()
		other := strings.Trim("ab", home)
		// Pipes have no client addresses, so a table without the home replica stands in for another client.
		serveOtherClient := func() {
			table := s.table(s.listed.Routes[0].Replicas[strings.Index("ab", other)])
			table.Routes[0].BySource = true
			s.apply(table)
			expect(t, get(), other)
			s.apply(s.listed)
		}
		s.hung.Store(home)
		for range 8 { // 32 s
			if got := get(); got != "" {
				t.Fatalf("the client has moved to %s early", got)
			}
			serveOtherClient()
		}
		expect(t, get(), other)
		s.hung.Store("")
		for range trialRequests {
			get()
		}
		expect(t, get()+get(), home+home)
	})
}
