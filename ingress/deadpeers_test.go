package ingress

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// A ping that could not be sent is repeated soon: the machine may be dead.
func TestFailedPingIsRepeatedSoon(t *testing.T) {
	peer := netip.MustParseAddr("192.0.2.1")
	s := &deadPeers{
		m:         &Mesh{input: plan.Input{Peers: []plan.Node{{Underlay: peer, Suspect: true, Alive: true}}}},
		responded: map[netip.Addr]bool{},
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if pause, err := s.check(ctx, time.Unix(1000, 0)); err == nil || pause > lastingSuspectInterval {
		t.Errorf("the next question is %s away after %v", pause, err)
	}
}

func TestPeersThatNeverRespondArePingedLessOften(t *testing.T) {
	here, firewalled := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	s := &deadPeers{responded: map[netip.Addr]bool{}}
	now := time.Unix(1000, 0)
	count := func(all []netip.Addr, long time.Duration) int {
		n := 0
		for end := now.Add(long); now.Before(end); now = now.Add(suspectInterval) {
			if s.allDue(all, now) {
				n++
				if len(all) > 0 {
					s.responded[here] = true
				}
			}
		}
		return n
	}
	all := []netip.Addr{here, firewalled}
	if n := count(all, 15*time.Second); n != 4 {
		t.Errorf("asked %d times in the first 15 s, want 4: with pauses of 1, 2, 4 and 8 s", n)
	}
	if n := count(all, time.Minute); n != 6 {
		t.Errorf("asked %d times in a later minute, want 6", n)
	}
	if n := count(all[:1], time.Second); n != 1 || s.responded[firewalled] || !s.responded[here] {
		t.Errorf("asked %d times within 1 s after the peers changed, want 1; have answered: %v", n, s.responded)
	}
	if n := count(all[:1], time.Minute); n != 6 {
		t.Errorf("asked %d times in a minute, want 6 where all answer", n)
	}
}

func TestPingsBecomeRareOnlyForLastingSuspects(t *testing.T) {
	s := &deadPeers{}
	peer := []netip.Addr{netip.MustParseAddr("192.0.2.1")}
	for range 10 * suspectRounds {
		if pause := s.interval(nil); pause != suspectInterval {
			t.Fatalf("without suspects: pause of %v, want %v", pause, suspectInterval)
		}
	}
	for i := range suspectRounds {
		if pause := s.interval(peer); pause != suspectInterval {
			t.Fatalf("look %d at a suspect: pause of %v, want %v", i, pause, suspectInterval)
		}
	}
	if pause := s.interval(peer); pause != lastingSuspectInterval {
		t.Errorf("after %d looks: pause of %v, want %v", suspectRounds, pause, lastingSuspectInterval)
	}
}
