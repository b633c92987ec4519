package imagestore

import (
	"io/fs"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// leaseTime is how long the blobs of a push stay after its last request. A push that is repeated in this time sends
// only the rest.
const leaseTime = time.Hour

// beforeStart stands for the pushes that the daemon has forgotten by a restart.
const beforeStart = ""

// leases protects the blobs of unfinished pushes from garbage collection, until an image's record refers to them.
type leases struct {
	mu     sync.Mutex
	byPush map[string]*lease // guarded by mu
}

type lease struct {
	digests  map[string]bool
	requests int // that are running
	until    time.Time
}

func newLeases(found map[string]fs.FileInfo) *leases {
	first := &lease{digests: map[string]bool{}, until: time.Now().Add(leaseTime)}
	for digest := range found {
		first.digests[digest] = true
	}
	return &leases{byPush: map[string]*lease{beforeStart: first}}
}

// use adds blobs to the lease of a push. A blob that is on the disk afterwards stays. The caller calls done at the end
// of its request.
func (ls *leases) use(push string, blobs ...cluster.Blob) (done func()) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.byPush[push]
	if l == nil {
		l = &lease{digests: map[string]bool{}}
		ls.byPush[push] = l
	}
	for _, b := range blobs {
		l.digests[b.Digest] = true
	}
	l.requests++
	return func() {
		ls.mu.Lock()
		defer ls.mu.Unlock()
		l.requests--
		l.until = time.Now().Add(leaseTime)
	}
}

// releaseFinished ends the leases that have run out, and those whose push has its record in snap.
func (ls *leases) releaseFinished(snap *cluster.Snapshot) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	recorded := map[string]bool{}
	for img := range snap.Images() {
		recorded[img.Push] = true
		if first := ls.byPush[beforeStart]; first != nil {
			for _, b := range img.Blobs {
				delete(first.digests, b.Digest)
			}
		}
	}
	for push, l := range ls.byPush {
		if l.requests == 0 && (recorded[push] || time.Now().After(l.until)) {
			delete(ls.byPush, push)
		}
	}
}

// anyPush reports whether a push has a lease that has not run out.
func (ls *leases) anyPush() bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for push, l := range ls.byPush {
		if push != beforeStart && (l.requests > 0 || time.Now().Before(l.until)) {
			return true
		}
	}
	return false
}

// unlessLeased calls remove if no push has the blob. No push can take the blob meanwhile.
func (ls *leases) unlessLeased(digest string, remove func() error) error {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, l := range ls.byPush {
		if l.digests[digest] {
			return nil
		}
	}
	return remove()
}
