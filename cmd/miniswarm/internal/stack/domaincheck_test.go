package stack

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/cli/cli/streams"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/testkit/pipenet"
)

// probingCLI has a daemon whose one domain gives the statuses in turn, and then the last one for ever.
type probingCLI struct {
	CLI
	cl  client.APIClient
	out strings.Builder
}

// Statuses that stand for a failure of the daemon.
const olderManager, noLeader = -1, -2

// noDomain stands for a stack that has none yet.
const noDomain = -3

func newProbingCLI(t *testing.T, statuses []int) *probingCLI {
	return newServedCLI(t, func(w http.ResponseWriter, _ *http.Request) {
		status := statuses[0]
		statuses = statuses[min(1, len(statuses)-1):]
		w.Header().Set("Content-Type", "application/json")
		switch status {
		case olderManager:
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, `{"message":"page not found"}`)
		case noDomain:
			_, _ = io.WriteString(w, `[]`)
		case noLeader:
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = io.WriteString(w, `{"message":"no leader"}`)
		default:
			_ = json.NewEncoder(w).Encode([]api.DomainAnswer{
				{URL: "https://shop.test", Service: "shop_web", Status: status, Patience: time.Minute},
			})
		}
	})
}

func newServedCLI(t *testing.T, daemon http.HandlerFunc) *probingCLI {
	ln, server := pipenet.Listen(), &http.Server{Handler: daemon}
	go func() { _ = server.Serve(ln) }()
	cl, err := client.NewClientWithOpts(client.WithHost("tcp://daemon.invalid:1"), client.WithDialContext(ln.Dial))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cl.Close(); server.Close() })
	return &probingCLI{cl: cl}
}

func (c *probingCLI) Client() client.APIClient  { return c.cl }
func (c *probingCLI) Out() *streams.Out         { return streams.NewOut(&c.out) }
func (c *probingCLI) Err() *streams.Out         { return c.Out() }
func (c *probingCLI) Describe(err error) string { return err.Error() }

func TestDomainsAreAskedUntilTheAnswerIsClear(t *testing.T) {
	const s, failed, succeeded = time.Second, cluster.ReleaseFailed, cluster.ReleaseSucceeded
	for name, c := range map[string]struct {
		statuses  []int
		interrupt time.Duration
		want      cluster.ReleaseState
		took      time.Duration
		says      string
	}{
		"healthy":                {[]int{200}, 0, succeeded, 0, ""},
		"an answer is lost":      {[]int{200, 0, 200}, 0, succeeded, s, ""},
		"it starts slowly":       {[]int{200, 502, 502, 502, 200}, 0, succeeded, 3 * s, "Waiting"},
		"broken before":          {[]int{500}, 0, succeeded, 0, "showed no page before either"},
		"a slow first start":     {[]int{noDomain, 500, 500, 302}, 0, succeeded, 2 * s, "Waiting for a new"},
		"broken from the start":  {[]int{noDomain, 500}, 0, succeeded, 30 * s, "showed no page before either"},
		"an older manager":       {[]int{olderManager}, 0, succeeded, 0, "unchecked: a manager runs an older"},
		"the leader has gone":    {[]int{200, noLeader}, 0, succeeded, s / 2, "went unchecked"},
		"broken":                 {[]int{200, 500}, 0, failed, 10 * s, "logs --since 10m shop_php"},
		"the first answer lost":  {[]int{0, 200, 404}, 0, failed, 10 * s, "and gave 200 OK before"},
		"Ctrl-C while in doubt":  {[]int{200, 502}, s / 2, cluster.ReleaseInterrupted, s / 2, ""},
		"Ctrl-C while broken":    {[]int{200, 500}, 9 * s / 2, failed, 9 * s / 2, ""},
		"Ctrl-C while it starts": {[]int{200, 502}, 9 * s / 2, cluster.ReleaseInterrupted, 9 * s / 2, ""},
		"an election":            {[]int{200, 500, noLeader, noLeader, noLeader, 500}, 0, failed, 21 * s / 2, ""},
		"an API goes down":       {[]int{404, 500}, 0, failed, 10 * s, "and gave 404 Not Found before"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if c.interrupt > 0 {
					time.AfterFunc(c.interrupt, cancel)
				}
				dc, began := newProbingCLI(t, c.statuses), time.Now()
				check := domainCheck{dc: dc, stack: "shop", doubts: func(context.Context) {}}
				check.begin(ctx)
				err := check.finish(ctx, []string{"shop_php"})
				got, text := outcomeOf(ctx, err, false).State, fmt.Sprint(dc.out.String(), err)
				if got != c.want || time.Since(began) != c.took || !strings.Contains(text, c.says) ||
					errors.Is(err, errDomainWorse) != (got == failed) {
					t.Errorf("%s after %s:\n%s", got, time.Since(began), text)
				}
			})
		})
	}
}

func TestAnotherFailureKeepsWhatABrokenDomainOwes(t *testing.T) {
	for now, want := range map[int]bool{200: false, 503: false, 500: true} {
		check := domainCheck{dc: newProbingCLI(t, []int{200, now}), stack: "shop"}
		if check.begin(t.Context()); check.seemsWorse(t.Context()) != want {
			t.Errorf("with the status %d, want %t", now, want)
		}
	}
}

func TestAFailureSaysWhetherVisitorsNoticeIt(t *testing.T) {
	for now, want := range map[int]string{404: "Not Found, as before.", 500: "Server Error now."} {
		r := release{domains: &domainCheck{dc: newProbingCLI(t, []int{404, now}), stack: "shop"}}
		r.domains.begin(t.Context())
		if err := r.withSummary(t.Context(), errors.New("failed"), "", ""); !strings.Contains(err.Error(), want) {
			t.Errorf("with the status %d: %v", now, err)
		}
	}
}

func TestRepetitionIsHeldToThePageBeforeTheFirstAttempt(t *testing.T) {
	check := domainCheck{before: map[string]int{"https://shop.test": 404}}
	if got := check.statusBefore(api.DomainAnswer{URL: "https://shop.test", Expected: 200}); got != 200 {
		t.Errorf("it is compared with %d", got)
	}
}
