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
	// doubts is called when a domain has been worse twice.
	doubts func(context.Context)

	// before has the statuses that were not down, by URL. expected also has those of a release that is repeated.
	before, expected map[string]int
	// open has the last answers of the domains that are worse.
	open []api.DomainAnswer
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
			if !isDown(a.Status) && isBroken(c.before[a.URL]) {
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
	if status, ok := c.before[a.URL]; ok && (a.Expected == 0 || !isBroken(status)) {
		return status
	}
	return a.Expected
}

// finish waits until no domain is worse than before, or one has stayed so. changed names the deployment's services.
func (c *domainCheck) finish(ctx context.Context, changed []string) error {
	began, passed := time.Now(), make(map[string]bool)
	for count := 1; c.unchecked == nil; count++ {
		answers, err := c.ask(ctx, count > 1)
		if err == nil && count == 1 {
			answers, began = c.awaitNew(ctx, answers), time.Now()
		}
		for err != nil && len(c.open) > 0 && time.Since(began) < c.open[0].Patience && retry.Sleep(ctx, probePause) {
			answers, err = c.ask(ctx, true) // the managers may be electing a leader
		}
		switch isError := func(a api.DomainAnswer) bool { return !mayBeStarting(a.Status) }; {
		case ctx.Err() != nil && count > minAnswers && slices.ContainsFunc(c.open, isError):
			return c.failure(changed) // without the command, only the replicas would be judged
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil && len(c.open) > 0:
			return fmt.Errorf("cannot ask the domains again, and last time %s: %w", describeAnswers(c.open...), err)
		case err != nil:
			c.unchecked = err
			continue
		}
		c.open = nil
		failed := false
		for _, a := range answers {
			v := judgeDomain(c.statusBefore(a), a, count, time.Since(began))
			if passed[a.URL] = passed[a.URL] || v == noWorse; !passed[a.URL] {
				c.open, failed = append(c.open, a), failed || v == worse
			} else if count == 1 && isDown(a.Status) {
				fmt.Fprintf(c.dc.Err(), "Warning: %s, and showed no page before either; "+
					"'miniswarm stack logs %s' may show why.\n", describeAnswers(a), c.stack)
			}
		}
		switch {
		case failed:
			return c.failure(changed)
		case len(c.open) == 0:
			return nil
		case count == 2:
			fmt.Fprintf(c.dc.Out(), "Waiting for the domains to answer as before: %s\n", describeAnswers(c.open...))
			c.doubts(ctx)
		}
		retry.Sleep(ctx, probePause)
	}
	fmt.Fprintf(c.dc.Err(), "Warning: the domains of stack %s went unchecked: %s\n", c.stack, c.dc.Describe(c.unchecked))
	return nil
}

// awaitNew gives new domains some time to come up, and returns the last answers. At a first deployment, a site often
// listens before its database has made its files.
func (c *domainCheck) awaitNew(ctx context.Context, answers []api.DomainAnswer) []api.DomainAnswer {
	began := time.Now()
	starting := func(a api.DomainAnswer) bool {
		_, known := c.expected[a.URL]
		return !known && isDown(a.Status) && time.Since(began) < min(a.Patience, firstStartPatience)
	}
	harmed := func(a api.DomainAnswer) bool { return judgeDomain(c.statusBefore(a), a, 1, 0) != noWorse }
	i := slices.IndexFunc(answers, starting)
	if i < 0 || slices.ContainsFunc(answers, harmed) { // a rollback must not wait
		return answers
	}
	fmt.Fprintf(c.dc.Out(), "Waiting for a new domain: %s\n", describeAnswers(answers[i]))
	for slices.ContainsFunc(answers, starting) && retry.Sleep(ctx, probePause) {
		if next, err := c.ask(ctx, true); err == nil {
			answers = next
		}
	}
	return answers
}

// seemsWorse reports whether a deployment that has failed, for whatever reason, leaves a domain worse than it was. A
// domain that only lacks replicas does not count: the leader sees when they recover.
func (c *domainCheck) seemsWorse(ctx context.Context) bool {
	return len(c.open) > 0 || slices.ContainsFunc(c.lastLook(ctx), func(a api.DomainAnswer) bool {
		return !mayBeStarting(a.Status) && judgeDomain(c.statusBefore(a), a, 1, 0) != noWorse
	})
}

// lastLook asks the domains after a failure, also if the time is up. The failure matters more than an error here.
func (c *domainCheck) lastLook(ctx context.Context) (answers []api.DomainAnswer) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*reportTimeout)
	defer cancel()
	if c != nil && c.unchecked == nil {
		answers, _ = c.ask(ctx, false)
	}
	return answers
}

func (c *domainCheck) failure(changed []string) error {
	var parts, services []string
	for _, a := range c.open {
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
		site := a.URL
		if a.Guarded {
			site += ", behind its guard,"
		}
		parts = append(parts, site+" gives "+statusText(a.Status))
	}
	return strings.Join(parts, ", ")
}

func statusText(status int) string {
	if status == 0 {
		return "no answer"
	}
	return strings.TrimSpace(fmt.Sprint(status, " ", http.StatusText(status)))
}
