package proxy

import (
	"net/netip"
	"testing"
	"time"
)

func TestAFailingNewVersionGetsOnlyTrialRequests(t *testing.T) {
	const perSecond = 24
	r, service, now := routeOf(false, tasks(4)...), &serviceHistory{}, time.Now()
	// send returns how many requests the new replicas get.
	send := func(seconds int, fails bool) (n int) {
		for range seconds * perSecond {
			now = now.Add(time.Second / perSecond)
			to := r.choose(netip.Addr{}, nil, now)
			to.open.Add(-1)
			if to.count(0, fails && to.onTrial.Load()); to.onTrial.Load() {
				n++
			}
		}
		return n
	}
	for _, m := range r.members[:2] {
		m.service = service
		m.onTrial.Store(true)
	}
	if n := send(12, true); n < 7 || n > 9 {
		t.Errorf("it gets %d requests in 12 s", n)
	}
	send(3, false)
	if n := send(1, false); n != perSecond/2 {
		t.Errorf("after its warm-up, it gets %d of %d requests", n, perSecond)
	}
	r.members = r.members[:2]
	if n := send(2, true); n != 2*perSecond {
		t.Errorf("without an old replica, it gets %d requests", n)
	}
}
