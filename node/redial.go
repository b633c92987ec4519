package node

import (
	"context"
	"net"
	"sync"
	"time"
)

// redialInterval is how often another connection is tried while a manager does not answer. The kernel repeats a lost
// SYN only after a second. That is a third of the time after which a silent node is Down.
const redialInterval = 200 * time.Millisecond

// dialRepeatedly calls dial every redialInterval until one call ends, and returns its result. Earlier calls go on
// meanwhile, because the way to the manager may only be long.
func dialRepeatedly(ctx context.Context, dial func(context.Context) (net.Conn, error)) (net.Conn, error) {
	type result struct {
		conn net.Conn
		err  error
	}
	var attempts sync.WaitGroup
	defer attempts.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first sync.Once
	ended := make(chan result, 1)
	for {
		attempts.Go(func() {
			conn, err := dial(ctx)
			first.Do(func() {
				ended <- result{conn, err}
				conn = nil
			})
			if conn != nil {
				conn.Close()
			}
		})
		select {
		case r := <-ended:
			return r.conn, r.err
		case <-time.After(redialInterval):
		}
	}
}
