package stack

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/timeout"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// probePause is the time between two requests to a domain that has become worse.
const probePause = time.Second

// errDomainWorse is in the error of a release that has broken a domain.
var errDomainWorse = errors.New("the release has broken a domain")

// domainCheck asks the domains of a stack before and after a deployment.
type domainCheck struct {
	dc    CLI
	stack string

	// before has the statuses that were not broken, by URL. expected also has those of a release that is repeated.
	before, expected map[string]int
	// unchecked says why the domains could not be asked.
	unchecked error
}

// ask returns what visitors get now. The leader chooses another node for each attempt.
func (c *domainCheck) ask(ctx context.Context, slow bool) (answers []api.DomainAnswer, err error) {
	query := url.Values{"slow": {strconv.FormatBool(slow)}}
	for attempt := 1; ; attempt++ {
		answers, err = daemonclient.Read[[]api.DomainAnswer](ctx, c.dc.Client(), api.ProbeStack, query, c.stack)
		if apierror.NoSuchRoute.Caused(err) || apierror.NoHistory.Caused(err) {
			return nil, errors.New("a manager runs an older miniswarm; upgrade miniswarm on the managers")
		}
		if err == nil || attempt == minAnswers || !retry.Sleep(ctx, probePause/4) {
			return answers, err
		}
	}
}

// begin notes what the domains show. It asks once more if one is down, because a single answer may get lost.
func (c *domainCheck) begin(ctx context.Context) {
	c.before, c.expected = make(map[string]int), make(map[string]int)
	for range 2 {
		var answers []api.DomainAnswer
		answers, c.unchecked = c.ask(ctx, false)
		for _, a := range answers {
			if !isBroken(a.Status) {
				c.before[a.URL] = a.Status
			}
			c.expected[a.URL] = c.statusBefore(a)
		}
		if !slices.ContainsFunc(answers, func(a api.DomainAnswer) bool { return isDown(a.Status) }) {
			return
		}
	}
}

func (c *domainCheck) statusBefore(a api.DomainAnswer) int {
	if status, ok := c.before[a.URL]; ok {
		return status
	}
	return a.Expected
}

// finish waits until no domain is worse than before, or one has stayed so. changed names the deployment's services.
func (c *domainCheck) finish(ctx context.Context, changed []string) error {
	began, passed := time.Now(), make(map[string]bool)
	var open []api.DomainAnswer
	for count := 1; c.unchecked == nil; count++ {
		var answers []api.DomainAnswer
		switch answers, c.unchecked = c.ask(ctx, count > 1); {
		case ctx.Err() != nil && count > minAnswers: // without the command, only the replicas would be judged
			return c.failure(open, changed)
		case errors.Is(ctx.Err(), context.Canceled), ctx.Err() != nil && count > 1:
			return ctx.Err()
		case c.unchecked != nil:
			continue
		}
		open = nil
		failed := false
		for _, a := range answers {
			v := judgeDomain(c.statusBefore(a), a, count, time.Since(began))
			if passed[a.URL] = passed[a.URL] || v == noWorse; !passed[a.URL] {
				open, failed = append(open, a), failed || v == worse
			} else if count == 1 && isDown(a.Status) {
				fmt.Fprintf(c.dc.Err(), "Warning: %s, and showed no page before either; "+
					"'miniswarm stack logs %s' may show why.\n", describeAnswers(a), c.stack)
			}
		}
		switch {
		case failed:
			return c.failure(open, changed)
		case len(open) == 0:
			return nil
		case count == 2:
			fmt.Fprintf(c.dc.Out(), "Waiting for the domains to answer as before: %s\n", describeAnswers(open...))
		}
		retry.Sleep(ctx, probePause)
	}
	fmt.Fprintf(c.dc.Err(), "Warning: the domains of stack %s went unchecked: %s\n", c.stack, c.dc.Describe(c.unchecked))
	return nil
}

func (c *domainCheck) failure(broken []api.DomainAnswer, changed []string) error {
	var parts, services []string
	for _, a := range broken {
		parts = append(parts, describeAnswers(a)+", and gave "+statusText(c.statusBefore(a))+" before")
		services = append(services, a.Service)
	}
	logs := "\n    miniswarm stack logs " + c.stack
	if len(changed) > 0 {
		const command = "\n    miniswarm service logs --since 10m " // with --since, also those of removed replicas
		logs = command + strings.Join(changed, command)
	}
	return timeout.Explained{Err: advice.Add(fmt.Errorf("%w: %s", errDomainWorse, strings.Join(parts, "; ")),
		"The logs may show why:%s\nIf the page is closed on purpose, set the label %s=off under deploy of %s.",
		logs, settings.UpdateReadyTimeout.Label, strings.Join(slices.Compact(services), ", "))}
}

func describeAnswers(answers ...api.DomainAnswer) string {
	var parts []string
	for _, a := range answers {
		parts = append(parts, a.URL+" gives "+statusText(a.Status))
	}
	return strings.Join(parts, ", ")
}

func statusText(status int) string {
	if status == 0 {
		return "no answer"
	}
	return strings.TrimSpace(fmt.Sprint(status, " ", http.StatusText(status)))
}
