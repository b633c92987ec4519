package certificates

import (
	"slices"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
)

// This file has the pure functions that decide when to renew an ACME certificate, and when to retry. A refusal is an
// attempt that the CA rejected, and an outage any other failed one. Ordering.Key is set while an order is under way.
// job.go explains the precheck and the inputs. Ordering.Doubted stores when the former began to fail, and
// Ordering.Circumstances the digest of the latter.

// These limits stay below the rate limits of Let's Encrypt, which are in parentheses.
const (
	day  = 24 * time.Hour
	week = 7 * day

	// After maxIssued certificates for a name in a week (5), another one waits for issuedPause (34 hours).
	maxIssued   = 3
	issuedPause = 4 * day
	// An account places maxOrders in ordersPeriod (300).
	maxOrders    = 100
	ordersPeriod = 3 * time.Hour

	// precheckDelay is how long a failed precheck delays an order.
	precheckDelay = 2 * time.Minute
	// maxRenewalInfoInterval is the longest time between two requests for renewal information.
	maxRenewalInfoInterval = 12 * time.Hour
	// maxOutages is how many attempts an order gets while the CA does not respond.
	maxOutages = 8
)

// renewalByLifetime returns when a third of the lifetime is left, or half of a short one.
func renewalByLifetime(c *cluster.Certificate) time.Time {
	lifetime := c.NotAfter.Sub(c.NotBefore)
	if lifetime < 10*day {
		return c.NotAfter.Add(-lifetime / 2)
	}
	return c.NotAfter.Add(-lifetime / 3)
}

// fromThisCA reports whether the present certificate is of the CA from which the next one is ordered.
func fromThisCA(c *cluster.Certificate) bool {
	return c.Source == cluster.SourceACME && c.Origin == c.Ordering.Directory
}

// wantedAt returns from when c needs another certificate of the CA. The zero time means at once.
func wantedAt(c *cluster.Certificate) time.Time {
	switch {
	case !fromThisCA(c) || c.Ordering.Key != nil:
		return time.Time{}
	case c.RenewAt.IsZero():
		return renewalByLifetime(c)
	}
	// Whatever the CA suggests, there must be time to try again.
	return earlier(c.RenewAt, c.NotAfter.Add(-c.NotAfter.Sub(c.NotBefore)/10))
}

// applyRenewalInfo notes the CA's renewal information, or that it gave none.
func applyRenewalInfo(c *cluster.Certificate, info *acme.RenewalInfo, now time.Time) {
	c.AskAt = now.Add(6 * time.Hour)
	if info == nil || !info.HasWindow() {
		return
	}
	// A new draw at each request would favor the beginning of the window.
	if c.RenewAt.Before(info.SuggestedWindow.Start) || c.RenewAt.After(info.SuggestedWindow.End) {
		c.RenewAt = info.SelectedTime
	}
	if info.RetryAfter != nil {
		c.AskAt = now.Add(min(max(info.RetryAfter.Sub(now), time.Minute), maxRenewalInfoInterval))
	}
}

// allowedAt returns from when a new order keeps below the limits of the CA.
func allowedAt(c *cluster.Certificate, account *cluster.Issuer) (at time.Time) {
	issued := slices.DeleteFunc(slices.Clone(c.Issued), func(i cluster.Issuance) bool {
		return i.Directory != c.Ordering.Directory
	})
	if n := len(issued); n >= maxIssued {
		at = earlier(issued[n-1].Time.Add(issuedPause), issued[n-maxIssued].Time.Add(week))
		if fromThisCA(c) { // a CA whose certificates last for hours expects more orders
			at = earlier(at, renewalByLifetime(c))
		}
	}
	if account != nil && len(account.Orders) >= maxOrders {
		at = later(at, account.Orders[len(account.Orders)-maxOrders].Add(ordersPeriod))
	}
	return at
}

// attemptAt returns from when the CA may be asked for the certificate that c needs.
func attemptAt(c *cluster.Certificate, account *cluster.Issuer, inputs string) time.Time {
	o := c.Ordering
	at := o.RetryAt
	if inputs != o.Circumstances {
		at = o.Earliest
	}
	if o.Key != nil {
		return at
	}
	if !o.Doubted.IsZero() {
		at = later(at, o.Doubted.Add(capPauseByExpiry(c, precheckDelay, 0, o.Doubted)))
	}
	return later(at, allowedAt(c, account))
}

// capPauseByExpiry shortens a pause, down to least, so that several attempts fit before the present certificate
// expires.
func capPauseByExpiry(c *cluster.Certificate, pause, least time.Duration, now time.Time) time.Duration {
	if c.NotAfter.IsZero() || now.Sub(c.NotAfter) > day {
		return pause
	}
	return max(min(pause, c.NotAfter.Sub(now).Abs()/4), least)
}

// failure is how an attempt has ended without a certificate.
type failure struct {
	problem
	// retryAfter is when the CA wants to be asked again, zero if it did not say.
	retryAfter time.Time
}

// backOff notes a failure, and when to try again.
func backOff(c *cluster.Certificate, f failure, inputs string, now time.Time) {
	o := &c.Ordering
	var pause, least time.Duration
	if f.Code == codeRefused {
		o.Refusals, o.Outages = o.Refusals+1, 0
		pause, least = pausesAfterRefusal(o.Refusals)
		if !o.Doubted.IsZero() { // as expected, so the next attempt is saved for when the records change
			pause = max(pause, 10*time.Minute)
		}
	} else {
		o.Outages++
		pause, least = min(15*time.Second<<min(o.Outages-1, 8), time.Hour), time.Second
	}
	if f.Code == codeRefused || o.Outages%maxOutages == 0 {
		o.Key, o.URL = nil, ""
	}
	if f.Code == codeRateLimited && f.retryAfter.IsZero() {
		least = time.Hour
	} else if !f.retryAfter.IsZero() {
		least = max(least, min(f.retryAfter.Sub(now), longestPause(f.problem)))
	}
	o.Failure, o.Circumstances = f.problem, inputs
	o.RetryAt, o.Earliest = now.Add(max(capPauseByExpiry(c, pause, least, now), least)), now.Add(least)
}

// longestPause limits the pause after a failure, whatever the CA asks for.
func longestPause(p problem) time.Duration {
	if p.Code == codeRateLimited {
		return week
	}
	return day
}

// pausesAfterRefusal returns the usual pause after the nth refusal in a row, and the least one. Even the least ones
// allow only four refusals in an hour (5), and four a day in the long run (1,152 in a row).
func pausesAfterRefusal(n int) (usual, least time.Duration) {
	switch {
	case n == 1:
		return time.Minute, time.Minute
	case n == 2:
		return 10 * time.Minute, time.Minute
	case n == 3:
		return 100 * time.Minute, 5 * time.Minute
	case n == 4:
		return day, 55 * time.Minute
	case n < 20:
		return day, 20 * time.Minute
	}
	return day, 6 * time.Hour
}

// forgetFuture drops the times that lie beyond their longest pause. They come from a clock that was far ahead, and to
// wait for them would let the certificate expire.
func forgetFuture(c *cluster.Certificate, now time.Time) {
	o := &c.Ordering
	c.AskAt = wallclock.Past(c.AskAt, now.Add(maxRenewalInfoInterval))
	o.RetryAt = wallclock.Past(o.RetryAt, now.Add(longestPause(o.Failure)))
	o.Earliest = wallclock.Past(o.Earliest, now.Add(longestPause(o.Failure)))
	o.Doubted = wallclock.Past(o.Doubted, now)
	c.Issued = slices.Clone(c.Issued)
	for i := range c.Issued {
		if wallclock.Future(c.Issued[i].Time, now) {
			c.Issued[i].Time = now // the CA has counted it
		}
	}
}

// recordIssued ends an order with its certificate.
func recordIssued(c *cluster.Certificate, b *bundle, now time.Time) {
	directory := c.Ordering.Directory
	if c.Thumbprint != "" || c.Source != cluster.SourceSecret { // else a secret has taken over meanwhile
		b.install(c, cluster.SourceACME, directory)
	}
	if c.Ordering = (cluster.Ordering{Directory: directory}); isPrecheckProblem(c.Problem) {
		c.Problem = problem{}
	}
	recent := slices.DeleteFunc(slices.Clone(c.Issued), func(i cluster.Issuance) bool { return now.Sub(i.Time) > week })
	c.Issued = lastOf(append(recent, cluster.Issuance{Directory: directory, Time: now}), 4*maxIssued)
}

func lastOf[T any](list []T, n int) []T { return list[max(len(list)-n, 0):] }

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
