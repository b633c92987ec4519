package main

import (
	"context"
	"errors"
	"time"
)

// maxWait is how long a request may wait for its turn. It is shorter than the time after which clients give up.
const maxWait = 3 * time.Second

var errOverloaded = errors.New("this replica is overloaded: try again later, or add replicas")

// queue lets a few requests compute at a time, in the order of their arrival, and refuses those that wait too long.
//
// Without it, all requests share the CPU. Under overload each then takes longer than its client waits, so the
// replica works at its limit and completes almost no request.
type queue struct{ computing chan struct{} }

func newQueue(places int) queue { return queue{make(chan struct{}, places)} }

// enter waits for the request's turn. Unless it returns an error, the caller must call leave.
func (q queue) enter(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, maxWait, errOverloaded)
	defer cancel()
	select {
	case q.computing <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (q queue) leave() { <-q.computing }
