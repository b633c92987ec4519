package e2e

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/miniswarm/miniswarm/examples/prime/load/loadgen"
)

// probe sends requests to witnesses without pause, through several nodes and each over a connection of its own. It
// records which requests failed, and when.
type probe struct {
	cancel context.CancelFunc
	wg     sync.WaitGroup
	// waitedBefore is waitedForDisk at the start.
	waitedBefore time.Duration

	mu       sync.Mutex
	asked    int
	failures []failure
	stalls   []time.Time // when requests began that took longer than stalled
	starved  time.Time   // when this process last waited long for a processor
}

// stalled is the time after which an answered request counts as stalled. A healthy cluster answers at once, unless the
// first packet of a connection was lost: TCP sends it again after a second.
const stalled = 900 * time.Millisecond

type failure struct {
	at   time.Time // when the request began
	addr string
	err  error
}

// startProbe sends a request to each address every 20 ms, or as soon as the last one is answered.
func startProbe(t *testing.T, addrs ...string) *probe { return startProbeWithin(t, askLimit, addrs...) }

// startProbeWithin is startProbe with another time limit for each request.
func startProbeWithin(t *testing.T, limit time.Duration, addrs ...string) *probe {
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	p := &probe{cancel: cancel, waitedBefore: waitedForDisk()}
	for _, addr := range addrs {
		p.wg.Go(func() {
			tick := time.NewTicker(20 * time.Millisecond)
			defer tick.Stop()
			for ctx.Err() == nil {
				at := time.Now()
				_, err := askWithin(ctx, addr, limit)
				if ctx.Err() != nil {
					return
				}
				p.mu.Lock()
				p.asked++
				switch {
				case err != nil:
					p.failures = append(p.failures, failure{at, addr, err})
				case time.Since(at) > stalled && p.starved.Before(at):
					p.stalls = append(p.stalls, at)
				}
				p.mu.Unlock()
				<-tick.C
			}
		})
	}
	p.wg.Go(func() { p.watchProcessor(ctx) })
	t.Cleanup(p.stop)
	return p
}

// watchProcessor records when this process waits for a processor. Requests are then slow because the machine is busy,
// not because a packet was lost.
func (p *probe) watchProcessor(ctx context.Context) {
	const tick, late = 20 * time.Millisecond, 100 * time.Millisecond
	for ctx.Err() == nil {
		began := time.Now()
		time.Sleep(tick)
		if time.Since(began) > tick+late {
			p.mu.Lock()
			p.starved = time.Now()
			p.mu.Unlock()
		}
	}
}

// waitedForDisk returns for how long since the boot some process has waited for a disk, or 0 if the kernel does not say.
func waitedForDisk() time.Duration {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return 0
	}
	stalls, err := proc.PSIStatsForResource("io")
	if err != nil || stalls.Some == nil {
		return 0
	}
	return time.Duration(stalls.Some.Total) * time.Microsecond
}

func (p *probe) stop() {
	p.cancel()
	p.wg.Wait()
}

// failed returns the failures so far and the number of requests.
func (p *probe) failed() ([]failure, int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]failure(nil), p.failures...), p.asked
}

// expectNoFailures ends the probe. It fails the test if a request has failed, or if there was none.
func (p *probe) expectNoFailures(t *testing.T, when string) {
	t.Helper()
	p.stop()
	failures, asked := p.failed()
	for _, f := range failures[:min(len(failures), 10)] {
		t.Errorf("%s: a request begun at %s through %s failed: %v", when, f.at.Format("15:04:05.000"), f.addr, f.err)
	}
	if asked == 0 {
		t.Errorf("%s: no request was sent", when)
	}
	t.Logf("%s: %d requests, %d failed", when, asked, len(failures))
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

// checkAlive returns an error if a connection no longer answers.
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
