package certificates

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file orders and renews the ACME certificate of one domain name. While this manager leads, keeper.go runs a job
// for each name. The thumbprint is the digest of the account key, with which proxies answer HTTP-01 challenges.
//
// CAs limit failed attempts. So the leader first checks a name itself, in the precheck, and waits after a failure. The
// wait ends early if the inputs of an attempt change: the settings, the account or the name's DNS records.

// attemptTimeout bounds the work with the CA. An order that takes longer is continued by the next attempt.
// The DNS challenge may spend three of these minutes waiting.
const attemptTimeout = 5 * time.Minute

// job is the work with the CA for one name, as long as its settings and its account stay the same.
type job struct {
	*Keeper
	name, thumbprint string
	settings         acmeSettings
	awaitProxies     func(context.Context)
	// cancel belongs to the keeper. It is set while run runs.
	cancel context.CancelFunc

	// These belong to run while it runs.
	announced bool      // the proxies have the thumbprint
	idleUntil time.Time // run has nothing to do with the CA before
	// cleanUpAt is when a failed removal of TXT values is tried again, after cleanUpPause.
	cleanUpAt    time.Time
	cleanUpPause time.Duration
	zoneAskedAt  time.Time
	dnsRefused   bool // the CA has refused a DNS challenge since the last certificate
}

// dueAt returns when run has its next step to take.
func (j *job) dueAt(c *cluster.Certificate, now time.Time) time.Time {
	idleUntil := now.Add(j.idleUntil.Sub(now)) // by the monotonic clock, in case the wall clock has been set
	at := later(idleUntil, earlier(wantedAt(c), c.AskAt))
	switch {
	case c.Thumbprint == "":
		return j.cleanUpAt
	case len(obsoleteValues(c)) > 0:
		return earlier(at, j.cleanUpAt)
	}
	return at
}

// run takes the step that is due.
func (j *job) run(ctx context.Context) {
	if c := j.store.Snapshot().Certificate(j.name); c != nil && !j.now().Before(j.cleanUpAt) {
		if values := obsoleteValues(c); len(values) > 0 {
			j.cleanUp(ctx, values)
			return
		}
	}
	// Each later step relies on what this one reads, and an Update without changes reads the newest state.
	c, err := j.edit(ctx, func(*cluster.Certificate) {})
	switch {
	case err != nil:
	case j.isOutdated(c):
		j.idleUntil = j.now().Add(storePause) // the keeper replaces this job
	case j.now().Before(wantedAt(c)):
		err = j.fetchRenewalInfo(ctx, c)
	default:
		err = j.obtain(ctx, c)
	}
	if err != nil {
		j.idleUntil = j.now().Add(storePause)
		if ctx.Err() == nil {
			j.logger.Debug("step of order not stored", "domain", j.name, "err", err)
		}
	}
}

// isOutdated reports whether the job lacks an account, or has another account or other settings than the cluster.
func (j *job) isOutdated(c *cluster.Certificate) bool {
	hasAccount := j.thumbprint != "" && j.settings.email != ""
	return !hasAccount || c.Thumbprint != j.thumbprint || settingsOf(j.store.Snapshot()) != j.settings
}

// fetchRenewalInfo asks the CA when it wants the certificate to be renewed.
func (j *job) fetchRenewalInfo(ctx context.Context, c *cluster.Certificate) error {
	var info *acme.RenewalInfo
	if leaf, err := parseLeaf(c.Chain); err == nil {
		ca := j.connect()
		defer ca.close()
		infoCtx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		if got, err := ca.GetRenewalInfo(infoCtx, leaf); err == nil { // else what is known decides
			info = &got
		}
	}
	_, err := j.edit(ctx, func(c *cluster.Certificate) { applyRenewalInfo(c, info, j.now()) })
	return err
}

// obtain checks the name, and makes an attempt if it is time for one.
func (j *job) obtain(ctx context.Context, c *cluster.Certificate) error {
	if !j.announced {
		j.awaitProxies(ctx)
		j.announced = true
	}
	var seen precheckResult
	if j.settings.needsHTTP(c) {
		seen = j.net.precheck(ctx, j.name, j.thumbprint)
	}
	precheckProblem := seen.precheckProblem(j.store.Snapshot(), j.name)
	c, err := j.edit(ctx, func(c *cluster.Certificate) { recordPrecheck(c, precheckProblem, j.now()) })
	if err != nil || c.Thumbprint != j.thumbprint {
		return err
	}
	inputs := digest(j.settings, j.thumbprint, seen)
	account := j.store.Snapshot().Issuer(j.settings.accountID())
	if account == nil { // another job has given it up
		return errNotStored
	}
	if at, now := attemptAt(c, account, inputs), j.now(); now.Before(at) {
		pause := j.precheckInterval
		if c.Ordering.Refusals > 3 { // nobody is waiting at a terminal any more
			pause *= 4
		}
		j.idleUntil = now.Add(min(pause, at.Sub(now)))
		return j.recheckZone(ctx, c)
	}
	return j.order(ctx, c, account, inputs)
}

// order makes one attempt. If that fails, it stores why, and when to try again.
func (j *job) order(ctx context.Context, c *cluster.Certificate, account *cluster.Issuer, inputs string) error {
	ca := j.connect()
	defer ca.close()
	attemptCtx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	a := &attempt{job: j, ca: ca}
	err := a.run(attemptCtx, c, account)
	if err == nil || ctx.Err() != nil || errors.Is(err, errNotStored) {
		return err
	}
	if errors.Is(err, errChallengeChanged) {
		return nil
	}
	f, ofDNS := a.failure(err, c.Ordering.Outages)
	j.dnsRefused = j.dnsRefused || ofDNS && f.Code == codeRefused
	c, err = j.edit(ctx, func(c *cluster.Certificate) {
		backOff(c, f, inputs, j.now())
		if ofDNS {
			j.noteDNSProblem(c, f.problem)
		}
	})
	if err == nil {
		j.logger.Warn("certificate not issued", "domain", j.name, "err", f.Says,
			"retry", c.Ordering.RetryAt.Sub(j.now()).Round(time.Second), "todo", "see 'miniswarm domain ls'")
	}
	return err
}

// recordPrecheck stores the result of the precheck. Ordering.Doubted is the stored name for when it began to fail.
func recordPrecheck(c *cluster.Certificate, precheckProblem problem, now time.Time) {
	if c.Thumbprint != "" && (precheckProblem.Code != "" || isPrecheckProblem(c.Problem)) {
		c.Problem = precheckProblem
	}
	if precheckProblem.Code == "" {
		c.Ordering.Doubted = time.Time{}
	} else if c.Ordering.Doubted.IsZero() {
		c.Ordering.Doubted = now
	}
}

// edit changes the stored certificate, and returns it. also adds changes to the same transaction.
func (j *job) edit(
	ctx context.Context, change func(*cluster.Certificate), also ...func(*cluster.Snapshot) []cluster.Change,
) (*cluster.Certificate, error) {
	var next cluster.Certificate
	_, err := j.store.Update(ctx, func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		old := snap.Certificate(j.name)
		if old == nil || old.Ordering.Directory != j.settings.directory || ctx.Err() != nil {
			return nil, errors.New("the order is no longer wanted")
		}
		next = *old
		txn := &cluster.Txn{Time: j.now()}
		if change(&next); !reflect.DeepEqual(old, &next) {
			txn.Changes = append(txn.Changes, cluster.UpdateOf(new(next)))
		}
		for _, more := range also {
			txn.Changes = append(txn.Changes, more(snap)...)
		}
		return txn, nil
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNotStored, err)
	}
	return &next, nil
}

// countOrder returns the change that counts an order against the account's limit.
func (j *job) countOrder(snap *cluster.Snapshot) []cluster.Change {
	account := snap.Issuer(j.settings.accountID())
	if account == nil {
		return nil
	}
	next := *account
	next.Orders = lastOf(append(slices.Clone(next.Orders), j.now()), maxOrders)
	return []cluster.Change{cluster.UpdateOf(&next)}
}
