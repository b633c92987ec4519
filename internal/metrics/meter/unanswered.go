package meter

import (
	"io"
	"time"
)

const (
	// maxQueried limits how many connections are queried from the kernel. More would take too much memory.
	maxQueried = 5000
	// listenerPause is the longest time between two checks of a replica that listens on no port. The first ones come
	// sooner, because a server needs a moment to start.
	listenerPause = 10 * time.Second
)

// unanswered counts the connections on which a client waits for a response. The number of open connections cannot tell
// them from those that are kept for later use. It queries the kernel's TCP statistics, from which socketinfo.go infers
// which side sent last (a turn), and whether the client is waiting or only may be (pending). The more CPU time a query
// costs, the less often it runs.
type unanswered struct {
	kernel interface {
		io.Closer
		clients() (found []socketInfo, listens bool, err error)
	}
	// share and pendingShare are parts of the connections that were open last time.
	share, pendingShare float64
	// listens is set once the replica has had a port for clients, or if the kernel does not tell.
	listens bool
	turns   map[uint64]turn // by the cookie of the socket
	next    time.Time
	pause   time.Duration // since the last look for a port
}

// sample returns how many of the open connections of a process's network namespace are unanswered, and how many
// pending. Both are unknown if no client can connect.
func (u *unanswered) sample(process string, open float64, now time.Time, replicas int) (unanswered, pending float64) {
	if !(open <= maxQueried) {
		return unknown, unknown
	}
	if open > 0 && u.pause > 0 { // the first client
		u.pause, u.next = 0, now
	}
	if (open > 0 || !u.listens) && !now.Before(u.next) {
		cost := cpuTimeOf(func() { u.query(process) })
		u.next = now.Add(cost * scanPause * time.Duration(replicas))
		if open == 0 {
			u.close()
			u.pause = min(u.pause+time.Second/2, listenerPause)
			u.next = now.Add(u.pause)
		}
	}
	switch {
	case !u.listens:
		return unknown, unknown
	case open == 0:
		return 0, 0
	}
	return u.share * open, u.pendingShare * open
}

func (u *unanswered) query(process string) {
	all, listens, err := u.clients(process)
	if u.listens = u.listens || listens || err != nil; err != nil {
		u.close()
		u.share, u.pendingShare = unknown, unknown
		return
	}
	var counts [states]float64
	turns := make(map[uint64]turn, len(all))
	for _, e := range all {
		t := u.turns[e.cookie].after(e)
		turns[e.cookie] = t
		counts[e.state(t)]++
	}
	open := float64(max(1, len(all)))
	u.turns, u.share, u.pendingShare = turns, counts[waiting]/open, counts[pending]/open
}

func (u *unanswered) clients(process string) (found []socketInfo, listens bool, err error) {
	if u.kernel == nil {
		d, err := openSocketDiag(process)
		if err != nil {
			return nil, false, err
		}
		u.kernel = d
	}
	return u.kernel.clients()
}

func (u *unanswered) close() {
	if u.kernel != nil {
		_ = u.kernel.Close()
		u.kernel = nil
	}
}
