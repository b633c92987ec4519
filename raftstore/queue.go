package raftstore

import (
	"sync"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

// queue passes items from any number of goroutines to one, in order. push never blocks. Raft limits how much work is in
// a queue, not the queue itself.
type queue[T any] struct {
	mu    sync.Mutex
	items []T
	// wake has a token while there may be items.
	wake pacing.Signal
}

func newQueue[T any]() *queue[T] { return &queue[T]{wake: make(chan struct{}, 1)} }

func (q *queue[T]) push(items ...T) {
	q.mu.Lock()
	q.items = append(q.items, items...)
	q.mu.Unlock()
	q.wake.Send()
}

// take returns all items and removes them.
func (q *queue[T]) take() []T {
	q.mu.Lock()
	defer q.mu.Unlock()
	items := q.items
	q.items = nil
	return items
}

func (q *queue[T]) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items)
}
