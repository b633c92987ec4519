// Package health serves the node health endpoints /healthz and /readyz: a list of named checks, with status 503 if one
// of them fails. These are for monitoring systems. The checks for people, with hints, are in the packages node/doctor
// and node/internal/checkup.
package health

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// timeout is how long a check may take. A check that hangs fails after it.
	timeout = 2 * time.Second
	// extraTime lets a check return its own reason after its context has ended.
	extraTime = timeout / 20
)

// hanging follows the error of a check that does not return.
const hanging = ": this node's own daemon is stuck in this check; if this persists, " +
	"restart the daemon ('miniswarm stop && miniswarm start')"

// Check is one named check.
type Check struct {
	Name string
	// Ask returns nil if all is well. It should return when ctx ends. If it does not, the check fails, and Ask is not
	// called again until it has returned.
	Ask func(ctx context.Context) error
}

// Page serves the results of checks. Its methods may be called concurrently.
type Page struct {
	checks func() []Check
	asked  sync.Map // name of a check -> *atomic.Int64: the start of the running call in Unix nanoseconds, 0 if none runs
}

// NewPage returns a page. checks returns the checks to make at that moment.
func NewPage(checks func() []Check) *Page { return &Page{checks: checks} }

// Result is the result of one check. Err is nil if all is well.
type Result struct {
	Name string
	Err  error
}

// Ask makes all checks at the same time. It returns after a little more than two seconds at the latest.
func (p *Page) Ask(ctx context.Context) []Result {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	checks := p.checks()
	results := make([]Result, len(checks))
	var all sync.WaitGroup
	for i, c := range checks {
		all.Go(func() { results[i] = Result{c.Name, p.ask(ctx, c)} })
	}
	all.Wait()
	return results
}

// ask makes one check. If the check hangs, its goroutine stays. After the first two seconds no further goroutine
// starts.
func (p *Page) ask(ctx context.Context, c Check) error {
	v, _ := p.asked.LoadOrStore(c.Name, new(atomic.Int64))
	asked := v.(*atomic.Int64)
	if since := asked.Load(); since != 0 && time.Since(time.Unix(0, since)) > timeout {
		return fmt.Errorf("no response since %s%s", time.Unix(0, since).UTC().Format(time.RFC3339), hanging)
	}
	isFirst := asked.CompareAndSwap(0, time.Now().UnixNano())
	response := make(chan error, 1)
	go func() {
		response <- c.Ask(ctx)
		if isFirst {
			asked.Store(0)
		}
	}()
	select {
	case err := <-response:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-response:
		return err
	case <-time.After(extraTime):
		return fmt.Errorf("no response within %s%s", timeout, hanging)
	}
}

// ServeHTTP writes "ok" or "failed", and a line for each check.
func (p *Page) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	status, summary := http.StatusOK, "ok"
	var lines strings.Builder
	for _, res := range p.Ask(r.Context()) {
		text := "ok"
		if res.Err != nil {
			status, summary = http.StatusServiceUnavailable, "failed"
			text = strings.ReplaceAll(res.Err.Error(), "\n", "; ")
		}
		fmt.Fprintf(&lines, "%s: %s\n", res.Name, text)
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	fmt.Fprintf(w, "%s\n%s", summary, lines.String())
}
