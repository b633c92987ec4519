package wireguard

import (
	"net/netip"
	"slices"
	"time"
)

// This file has the state machine that monitors the tunnel to one peer. A round is a set of pings of different sizes.
// If rounds stay unanswered, the peer's next UDP endpoint is tried. If only small pings return, a search finds the path
// MTU.

const (
	// A peer that responds is pinged every pingInterval, any other one every pingTimeout.
	pingInterval = 10 * time.Second
	pingTimeout  = time.Second
	// silentAfter rounds without a response, a peer counts as silent.
	silentAfter = 3
	// endpointRounds is how long an endpoint is tried. WireGuard repeats a handshake after five seconds.
	endpointRounds = 6
	// searchInterval is how often a reduced MTU is checked. A search has two rounds, in case a ping is lost by chance.
	searchInterval = time.Minute
	searchRounds   = 2

	// WireGuard pads packets to a multiple of padding, so MTUs are multiples of it.
	padding     = 16
	smallPing   = 32
	ethernetMTU = 1440
)

// path is what pings have found out about the way to one peer. It does no I/O.
type path struct {
	// endpoints are tried in turn while the peer is silent. try is one that the device has yet to get.
	endpoints []netip.AddrPort
	try       netip.AddrPort

	// responds chooses the route, so it begins with what a former process found. heard is set by the first response.
	responds, heard bool
	misses          int // rounds without a response

	// mtu is the size of the largest packet that fits into the tunnel. limit follows from the machine's route.
	mtu, limit int
	searching  int // rounds left
	found      int // largest response of the present search
	searched   time.Time

	sent    time.Time // beginning of the present round; zero between rounds
	largest int       // largest response of the present round
	due     time.Time // beginning of the next round
}

// setEndpoints replaces the endpoints to try. An endpoint that works is kept, unless the peer has moved.
func (p *path) setEndpoints(all []netip.AddrPort) {
	if slices.Equal(all, p.endpoints) {
		return
	}
	if !p.responds || len(all) == 1 {
		p.try = all[0]
	}
	p.endpoints, p.due = all, time.Time{}
}

// answers reports whether pings of this process show that the path works.
func (p *path) answers() bool { return p.responds && p.heard }

func (p *path) setLimit(limit int) {
	if limit != p.limit {
		p.limit, p.mtu = limit, limit
	}
}

// begin begins a round, and returns the sizes of its pings in ascending order.
func (p *path) begin(now time.Time) []int {
	p.sent, p.largest = now, 0
	if p.searching == 0 && p.mtu < p.limit && now.Sub(p.searched) >= searchInterval {
		p.searching, p.found = searchRounds, 0
	}
	if p.searching == 0 || p.misses > 0 {
		return []int{smallPing, p.mtu}
	}
	sizes := []int{smallPing, 512, 768, 1024}
	for size := 1120; size <= ethernetMTU; size += padding {
		sizes = append(sizes, size)
	}
	return append(slices.DeleteFunc(sizes, func(size int) bool { return size >= p.limit }), p.limit)
}

// finish ends the present round, if its responses are complete or its time is over. It reports whether it did.
func (p *path) finish(now time.Time) bool {
	if p.sent.IsZero() || p.largest < p.limit && now.Sub(p.sent) < pingTimeout {
		return false
	}
	p.sent, p.due = time.Time{}, now
	if p.largest == 0 {
		p.misses++
		p.responds = p.responds && p.misses < silentAfter
		if p.misses%endpointRounds == 0 {
			p.try = p.endpoints[p.misses/endpointRounds%len(p.endpoints)]
		}
		return true
	}
	switch {
	case p.searching > 0 && p.misses == 0:
		p.found = max(p.found, p.largest)
		if p.searching--; p.searching == 0 && p.found > smallPing {
			p.mtu, p.searched = min(p.found, p.limit), now
		}
	case p.largest < p.mtu:
		p.searching, p.found = searchRounds, 0
	}
	if p.responds, p.heard, p.misses = true, true, 0; p.searching == 0 {
		p.due = now.Add(pingInterval)
	}
	return true
}
