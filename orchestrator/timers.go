package orchestrator

import (
	"container/heap"
	"time"
)

// The planner never sleeps. It keeps its deadlines in this heap, and tells its caller the earliest.

// wholeService is the slot number of a service's own timer, for the delay and the monitor period of an update.
const wholeService = -1

// timerKey names the slot of a service, or the service, that a timer belongs to.
type timerKey struct {
	service string
	slot    int
}

// timers has for each key the time at which a pass must look at it. The times are derived from the store: a pass sets
// or clears the timer of each slot that it reconciles, so a new leader computes the same timers.
type timers struct {
	queue timerQueue
	at    map[timerKey]time.Time
}

type timer struct {
	at  time.Time
	key timerKey
}

func newTimers() timers { return timers{at: make(map[timerKey]time.Time)} }

// set replaces the time of a key. The zero time clears it.
func (t *timers) set(key timerKey, at time.Time) {
	if at.IsZero() {
		delete(t.at, key)
		return
	}
	if was, ok := t.at[key]; ok && was.Equal(at) {
		return
	}
	t.at[key] = at
	heap.Push(&t.queue, timer{at, key})
	// Replaced entries stay in the queue until their time has come, or until they are more than half of the queue.
	if len(t.queue) > 2*len(t.at)+64 {
		t.queue = t.queue[:0]
		for k, at := range t.at {
			t.queue = append(t.queue, timer{at, k})
		}
		heap.Init(&t.queue)
	}
}

// drop clears all timers of a service.
func (t *timers) drop(service string) {
	for key := range t.at {
		if key.service == service {
			delete(t.at, key)
		}
	}
}

// due removes and returns one key whose time has come.
func (t *timers) due(now time.Time) (timerKey, bool) {
	if at := t.first(); at.IsZero() || at.After(now) {
		return timerKey{}, false
	}
	key := heap.Pop(&t.queue).(timer).key
	delete(t.at, key)
	return key, true
}

// first returns the earliest time, zero if there is none.
func (t *timers) first() time.Time {
	for len(t.queue) > 0 {
		head := t.queue[0]
		if at, ok := t.at[head.key]; ok && at.Equal(head.at) {
			return head.at
		}
		heap.Pop(&t.queue)
	}
	return time.Time{}
}

type timerQueue []timer

func (q timerQueue) Len() int           { return len(q) }
func (q timerQueue) Less(i, j int) bool { return q[i].at.Before(q[j].at) }
func (q timerQueue) Swap(i, j int)      { q[i], q[j] = q[j], q[i] }
func (q *timerQueue) Push(v any)        { *q = append(*q, v.(timer)) }

func (q *timerQueue) Pop() any {
	old := *q
	last := old[len(old)-1]
	*q = old[:len(old)-1]
	return last
}
