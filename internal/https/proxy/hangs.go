package proxy

import (
	"hash/maphash"
	"net/http"
	"sync"
	"time"
)

// This file detects hanging requests, which count as errors. A request without a response may hang, or may be a long
// poll. Only the responses that the service has given before can tell which.

const (
	// minHang is the least time after which a client that leaves has waited in vain. minOpenHang is the same for a
	// client that stays, and that may still get its response.
	minHang, minOpenHang = 1500 * time.Millisecond, 10 * time.Second
	// unresponsiveAfter is the time without any response after which a replica is to blame also for unknown targets.
	unresponsiveAfter = time.Minute
	// A generation of responseTimes ends after so long, or with so many targets.
	generationTime, generationSize = 10 * time.Minute, 1024
)

var targetSeed = maphash.MakeSeed()

// targetOf returns a hash of what a request asks for.
func targetOf(r *http.Request) uint64 {
	return maphash.Comparable(targetSeed, [...]string{r.Method, r.Host, r.RequestURI})
}

// resourceOf returns the target by which replicas are compared for ejection. It omits the query, which may never
// repeat, except with sticky sessions, where the query may name a session that only one replica has.
func resourceOf(r *http.Request, sticky bool) uint64 {
	if sticky {
		return targetOf(r)
	}
	return maphash.Comparable(targetSeed, [...]string{r.Method, r.Host, r.URL.Path})
}

// responseTimes has the longest times that the replicas of one service have lately taken to begin a response. Only
// responses make it forget, so it keeps what it knows while all requests hang.
type responseTimes struct {
	mu              sync.Mutex
	began           time.Time // of recent
	recent, earlier generation
}

type generation struct {
	byTarget map[uint64]targetTimes
	longest  time.Duration
}

type targetTimes struct {
	longest     time.Duration
	lastHealthy time.Time // of a response without an error, from a replica that is not on probation
}

func (a *responseTimes) add(target uint64, took time.Duration, healthy bool, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.recent.byTarget) >= generationSize || now.Sub(a.began) >= generationTime {
		a.began, a.earlier, a.recent = now, a.recent, generation{byTarget: map[uint64]targetTimes{}}
	}
	times := a.recent.byTarget[target]
	times.longest = max(times.longest, took)
	if healthy {
		times.lastHealthy = now
	}
	a.recent.byTarget[target] = times
	a.recent.longest = max(a.recent.longest, took)
}

func (a *responseTimes) lastHealthy(target uint64) time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.recent.byTarget[target].lastHealthy
}

// overdue reports whether a request has waited twice as long as any response for its target took. If there was none,
// the request may be a long poll. It is then overdue only if its replica is unresponsive, and by the times of all
// targets.
func (a *responseTimes) overdue(target uint64, waited time.Duration, unresponsive bool) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	recent, isRecent := a.recent.byTarget[target]
	earlier, isEarlier := a.earlier.byTarget[target]
	if isRecent || isEarlier {
		return waited > 2*max(recent.longest, earlier.longest)
	}
	return unresponsive && waited > 2*max(a.recent.longest, a.earlier.longest)
}
