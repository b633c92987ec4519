package leaderconn

import (
	"context"
	"errors"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/stream/handshakequeue"
	"github.com/miniswarm/miniswarm/internal/stream/upgrade"
)

const (
	// nextManagerDelay is the time after which the next manager is asked too. A manager whose machine has died does not
	// even refuse a connection, and the other managers must not wait for it.
	nextManagerDelay = 200 * time.Millisecond
	// retryDelay is the time after which a manager that knew no leader is asked again, while other managers have not
	// responded. Those may be dead. That takes [Timeout] to find out, and by then a newly elected leader would have
	// marked this node as down.
	retryDelay = 300 * time.Millisecond
)

// Connect asks the managers for a session, in the order of addrs, until one accepts. It returns the stream and the
// address of that manager.
//
// The next manager is asked after a short delay, or at once when a manager has refused. A leader that a follower names
// is asked before all others. A manager that may soon lead or know a new leader is asked again, after minPause at the
// earliest, until every manager has responded or timed out.
func Connect(
	ctx context.Context, dial DialFunc, addrs []string, minPause time.Duration,
) (s *upgrade.Conn, addr string, err error) {
	ctx, cancel := context.WithCancel(ctx)
	c := &connector{dial: dial, queue: addrs, responses: make(chan response), tried: map[string]bool{}}
	defer func() {
		cancel()
		c.closeRest()
	}()
	for {
		for c.pending == 0 && len(c.queue) > 0 {
			c.tryNext(ctx)
		}
		if c.pending == 0 {
			return nil, "", errors.Join(c.errs...)
		}
		var next, again <-chan time.Time
		if len(c.queue) > 0 {
			next = time.After(nextManagerDelay)
		} else if c.unresponsive > 0 && len(c.leaderless) > 0 {
			again = time.After(max(retryDelay, minPause))
		}
		select {
		case <-next:
			c.tryNext(ctx)
		case <-again:
			c.retryLeaderless(ctx)
		case a := <-c.responses:
			c.pending--
			if a.err == nil {
				return a.stream, a.addr, nil
			}
			c.refused(ctx, a)
		}
	}
}

// connector is the state of one call of [Connect].
type connector struct {
	dial      DialFunc
	responses chan response

	queue        []string        // managers that were not asked yet
	tried        map[string]bool // by address
	pending      int             // requests without a response
	unresponsive int             // managers that have never responded
	leaderless   []string        // managers to ask again, because they knew no leader that responds
	errs         []error         // first error of each manager
}

// response is the result of one request to a manager.
type response struct {
	addr   string
	stream *upgrade.Conn
	err    error
	again  bool // the manager had responded before
}

// try sends the first session request to a manager.
func (c *connector) try(ctx context.Context, addr string) {
	if !c.tried[addr] {
		c.tried[addr] = true
		c.unresponsive++
		c.request(ctx, addr, false)
	}
}

func (c *connector) tryNext(ctx context.Context) {
	addr := c.queue[0]
	c.queue = c.queue[1:]
	c.try(ctx, addr)
}

func (c *connector) retryLeaderless(ctx context.Context) {
	for _, addr := range c.leaderless {
		c.request(ctx, addr, true)
	}
	c.leaderless = nil
}

func (c *connector) request(ctx context.Context, addr string, again bool) {
	c.pending++
	go func() {
		s, err := Open(handshakequeue.ForSession(ctx), c.dial, addr, protocol.PathSession)
		c.responses <- response{addr, s, err, again}
	}()
}

// refused records that a manager accepted no session, and asks the leader that it named or the next manager.
func (c *connector) refused(ctx context.Context, a response) {
	if !a.again {
		c.unresponsive--
		c.errs = append(c.errs, &managerError{a.addr, a.err})
	}
	if mayKnowLeaderSoon(a.err) {
		c.leaderless = append(c.leaderless, a.addr)
	}
	if notLeader, ok := errors.AsType[*NotLeaderError](a.err); ok && notLeader.Leader != "" {
		c.try(ctx, notLeader.Leader)
	} else if len(c.queue) > 0 {
		c.tryNext(ctx)
	}
}

// closeRest waits for the remaining responses and closes their streams.
func (c *connector) closeRest() {
	for ; c.pending > 0; c.pending-- {
		if a := <-c.responses; a.stream != nil {
			_ = a.stream.Close()
		}
	}
}
