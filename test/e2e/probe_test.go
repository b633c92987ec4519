package e2e

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/examples/prime/load/loadgen"
)

// probe sends requests to witnesses without pause, through several nodes and each over a connection of its own. It
// records which requests failed, and when.
type probe struct {
	stopSending, abandon context.CancelFunc
	wg                   sync.WaitGroup

	mu       sync.Mutex
	asked    int
	failures []failure
	// responded counts, by address, the requests in a row that were answered before the next one began.
	responded map[string]int
}

// overtakeAfter is how long an open request holds up the next one. The request stays open: a slow response is no
// failure.
const overtakeAfter = time.Second

type failure struct {
	at, ended time.Time
	addr      string
	err       error
}

// startProbe sends a request to each address every 20 ms, or as soon as the last one is answered.
func startProbe(t *testing.T, addrs ...string) *probe {
	requests, abandon := context.WithCancel(context.WithoutCancel(t.Context()))
	sending, stopSending := context.WithCancel(requests)
	p := &probe{stopSending: stopSending, abandon: abandon, responded: map[string]int{}}
	for _, addr := range addrs {
		p.responded[addr] = 0
	}
	for _, addr := range addrs {
		p.wg.Go(func() {
			tick := time.NewTicker(20 * time.Millisecond)
			defer tick.Stop()
			for ; sending.Err() == nil; <-tick.C {
				responded := make(chan bool, 1)
				p.wg.Go(func() { responded <- p.ask(requests, addr) })
				ok := false
				select {
				case ok = <-responded:
				case <-time.After(overtakeAfter):
				}
				p.mu.Lock()
				if p.responded[addr]++; !ok {
					p.responded[addr] = 0
				}
				p.mu.Unlock()
			}
		})
	}
	t.Cleanup(p.stop)
	return p
}

// ask sends one request, and reports whether it was answered.
func (p *probe) ask(ctx context.Context, addr string) bool {
	at := time.Now()
	_, err := askWithin(ctx, addr, stepTimeout)
	if ctx.Err() != nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.asked++
	if err != nil {
		p.failures = append(p.failures, failure{at, time.Now(), addr, err})
	}
	return err == nil
}

// stop ends the probe without waiting for open requests, and returns when all have ended.
func (p *probe) stop() {
	p.abandon()
	p.wg.Wait()
}

// expectNoFailures ends the probe and waits for its open requests. It fails the test if a request has failed, or if
// there was none.
func (p *probe) expectNoFailures(t *testing.T, when string) {
	t.Helper()
	p.stopSending()
	p.wg.Wait()
	for _, f := range p.failures[:min(len(p.failures), 10)] {
		t.Errorf("%s: a request begun at %s through %s failed: %v", when, f.at.Format("15:04:05.000"), f.addr, f.err)
	}
	if p.asked == 0 {
		t.Errorf("%s: no request was sent", when)
	}
	t.Logf("%s: %d requests, %d failed", when, p.asked, len(p.failures))
}

// expectRecovered ends the probe. No request may have failed before the fault, and every address must respond again:
// so many requests in a row that each replica in its routes has had several.
func (p *probe) expectRecovered(t *testing.T, who string, fault time.Time) {
	t.Helper()
	const inARow = 50
	eventually(t, who+" are answered again", stepTimeout, func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		for addr, n := range p.responded {
			if n < inARow {
				return fmt.Errorf("%s has answered only %d requests in a row", addr, n)
			}
		}
		return nil
	})
	p.stop()
	var last time.Duration
	for _, f := range p.failures {
		if f.ended.Before(fault) {
			t.Errorf("%s: a request through %s failed before the fault: %v", who, f.addr, f.err)
		}
		last = max(last, f.at.Sub(fault))
	}
	t.Logf("%s: %d requests, %d failed, the last of them begun %.2f s after the fault", who, p.asked, len(p.failures),
		last.Seconds())
}

// loadTest puts load on the prime service until end is called.
type loadTest struct {
	*loadgen.Generator
	cancel context.CancelFunc
	ended  chan struct{}
	result loadgen.Result
	err    error
}

func startLoadTest(t *testing.T, cfg loadgen.Config) *loadTest {
	t.Helper()
	g, err := loadgen.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	w := &loadTest{Generator: g, cancel: cancel, ended: make(chan struct{})}
	go func() {
		defer close(w.ended)
		w.result, w.err = g.Run(ctx)
	}()
	t.Cleanup(func() { cancel(); <-w.ended })
	return w
}

// end stops the load and returns its result.
func (w *loadTest) end(t *testing.T) loadgen.Result {
	t.Helper()
	w.cancel()
	<-w.ended
	if w.err != nil {
		t.Fatal(w.err)
	}
	return w.result
}

// openConnections are connections to replicas that stay open, by the address of the node through which they go.
type openConnections map[string][]*openConnection

// dialOpenAll opens n connections through each address.
func dialOpenAll(t *testing.T, n int, addrs ...string) openConnections {
	t.Helper()
	all := openConnections{}
	for _, addr := range addrs {
		for range n {
			all[addr] = append(all[addr], dialOpen(t, addr))
		}
	}
	if err := all.checkAlive(); err != nil {
		t.Fatal(err)
	}
	return all
}

// checkAlive returns an error if a connection no longer responds.
func (k openConnections) checkAlive() error {
	var errs []error
	for addr, list := range k {
		for i, one := range list {
			if _, err := one.request("still there?"); err != nil {
				errs = append(errs, fmt.Errorf("connection %d through %s: %w", i, addr, err))
			}
		}
	}
	return errors.Join(errs...)
}
