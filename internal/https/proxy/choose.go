package proxy

import (
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
)

// This file is the reverse proxy's load balancing: by fewest open requests, or by a hash of the client IP for
// sticky sessions.

// maxCompared limits how many replicas are compared for one request. The best of so many is as good as the best of all.
const maxCompared = 32

// route chooses among the replicas that serve one path of one name.
type route struct {
	path       string
	loosePath  string // see lenientPath
	strip      string // path, if replicas get requests without it
	service    string
	rules      *Rules // nil without any
	headers    responseHeaders
	restricted bool // also while the rules have not come
	redirects  bool // its name is one of rules.Redirects
	bySource   bool
	members    []member // sorted by task
	draining   []*replica
	noReplica  *replica  // only counts: the requests that find no replica
	listed     Route     // from which it was made
	changed    time.Time // when listed last changed

	mu    sync.Mutex // guards next, picks and member.picked
	next  int        // where the comparison begins, so that equal replicas take turns
	picks int
}

type member struct {
	*replica
	seed   uint64 // of its slot
	picked int    // route.picks when it was last chosen
}

// newRoute makes a route with its rules, which may be nil.
func newRoute(listed Route, rules *Rules, replicaOf replicaFinder) *route {
	r := &route{
		path: listed.Path, service: listed.ServiceID, rules: rules, restricted: listed.Restricted,
		bySource: listed.BySource, noReplica: replicaOf(listed.ServiceID, Replica{}),
		listed: listed, changed: time.Now(), headers: headersOf(rules),
	}
	if rules != nil && rules.Guards() {
		r.restricted, listed.Replicas = true, slices.Concat(listed.Replicas, listed.Behind)
	}
	if rules != nil && rules.StripPrefix {
		r.strip = r.path
	}
	r.loosePath, _ = lenientPath(r.path)
	byTask := func(a, b Replica) int { return strings.Compare(a.TaskID, b.TaskID) }
	for _, e := range slices.SortedFunc(slices.Values(listed.Replicas), byTask) {
		if replica := replicaOf(listed.ServiceID, e); e.serves() {
			h := fnv.New64a()
			h.Write([]byte(cmp.Or(e.Slot, e.TaskID)))
			r.members = append(r.members, member{replica: replica, seed: mix(h.Sum64())})
		} else if !e.Unreachable {
			r.draining = append(r.draining, replica)
		}
	}
	if len(r.members) > 0 {
		r.next = rand.IntN(len(r.members)) // or every table, on every node, would begin with the same one
	}
	return r
}

// choose returns a replica that is not in tried, or nil. It counts the request as open there.
func (r *route) choose(client netip.Addr, tried map[*replica]bool, now time.Time) *replica {
	if r.bySource {
		return r.ofSource(client, tried, now)
	}
	return r.leastBusy(tried, now)
}

// chooseDraining is like choose, for a route that has only draining replicas. One that has drained for long is
// finishing a slow request, and with stop-first its replacement waits for that. The site must not be down meanwhile.
func (r *route) chooseDraining(tried map[*replica]bool, drainedBefore time.Time) *replica {
	if len(r.members) > 0 {
		return nil
	}
	for _, to := range r.draining {
		if since := to.draining.Load(); !tried[to] && since != nil && since.Before(drainedBefore) {
			to.open.Add(1)
			return to
		}
	}
	return nil
}

func (r *route) leastBusy(tried map[*replica]bool, now time.Time) *replica {
	const hadItsShare, ejected, avoided = 1 << 40, 1 << 41, 1 << 42 // weigh more than any number of open requests
	r.mu.Lock()
	defer r.mu.Unlock()
	r.picks++
	n, best, least := len(r.members), -1, int64(0)
	for i, compared := 0, 0; i < n && compared < maxCompared; i++ {
		at := (r.next + i) % n
		m := &r.members[at]
		if tried[m.replica] {
			continue
		}
		load := m.open.Load()
		switch {
		case m.avoided(now):
			load += avoided
		case r.stallOf(m.replica, now).awaitsTrial(now), m.rests(now):
			load += ejected
		case m.failing.Load() && r.picks-m.picked < n:
			// A replica that fails at once never has an open request, and would get them all. It still gets its
			// share, because only requests can show that it is bad, or good again.
			load += hadItsShare
		default:
			compared++
		}
		if best < 0 || load < least {
			best, least = at, load
		}
		if load == 0 {
			break
		}
	}
	if best < 0 {
		return nil
	}
	m := &r.members[best]
	r.next, m.picked = best+1, r.picks
	m.open.Add(1)
	r.stallOf(m.replica, now).noteChosen(now)
	if m.onTrial.Load() {
		m.service.trial.noteChosen(now)
	}
	return m.replica
}

// ofSource chooses by rendezvous hashing: the slot with the highest score for the address wins. So all nodes agree, a
// new task gets the clients of the one that it replaces, and a replica that comes or goes moves no clients but its own.
func (r *route) ofSource(client netip.Addr, tried map[*replica]bool, now time.Time) *replica {
	bytes := client.As16()
	source := mix(mix(binary.BigEndian.Uint64(bytes[:8])) + binary.BigEndian.Uint64(bytes[8:]))
	var best *replica
	var highest uint64
	for i := range r.members {
		m := &r.members[i]
		score := mix(m.seed+source) >> 2
		if !m.avoided(now) {
			score |= 1 << 63
		}
		if !r.stallOf(m.replica, now).awaitsTrial(now) {
			score |= 1 << 62
		}
		if !tried[m.replica] && (best == nil || score > highest) {
			best, highest = m.replica, score
		}
	}
	if best != nil {
		best.open.Add(1)
		r.stallOf(best, now).noteChosen(now)
	}
	return best
}

// mix is the output function of SplitMix64. Nodes of all versions must compute the same.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
