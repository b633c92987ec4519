package raftstore

import (
	"sync"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

// inbox collects what other goroutines send to the raft loop.
type inbox struct {
	mu sync.Mutex // guards all below
	inboxItems
	closed bool
	// wake has a token while there may be items.
	wake chan struct{}
}

type inboxItems struct {
	remote    []*raftpb.Message // from peers
	local     []*raftpb.Message // from the appender and the applier
	appended  int               // completed appends
	proposals []*proposal
	reads     []*readRequest
	confs     []*confRequest
	calls     []func(*loop)
}

func newInbox() *inbox { return &inbox{wake: make(chan struct{}, 1)} }

// put changes the items under the lock and wakes the loop. It returns false if the loop has ended.
func (in *inbox) put(change func(*inboxItems)) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.closed {
		return false
	}
	change(&in.inboxItems)
	pacing.Send(in.wake)
	return true
}

// call makes the loop run f in its goroutine. It returns false if the loop has ended.
func (in *inbox) call(f func(*loop)) bool {
	return in.put(func(items *inboxItems) { items.calls = append(items.calls, f) })
}

// take returns all items and removes them.
func (in *inbox) take() inboxItems {
	in.mu.Lock()
	defer in.mu.Unlock()
	items := in.inboxItems
	in.inboxItems = inboxItems{}
	return items
}

// close refuses further items and returns those that are left.
func (in *inbox) close() inboxItems {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.closed = true
	return in.inboxItems
}
