package certificates

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/https/acmedns"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// This file chooses between the DNS and the HTTP challenge, responds to the former, and explains its failures.

const (
	// propagationAttempts take about 20 minutes. They are fewer than maxOutages, so they share one order.
	propagationAttempts = 6
	// fallbackAttempts take about 4 minutes.
	fallbackAttempts = 5
	// anycastPause lets a value reach the other sites of a DNS server. Certbot waits as long for Cloudflare.
	anycastPause = 10 * time.Second
	// zoneInterval is the pause between searches for the missing zone of a name that fails.
	zoneInterval = 5 * time.Minute
)

var (
	// errChallengeChanged ends an attempt before it reaches the CA. The next one follows at once, with the precheck.
	errChallengeChanged = errors.New("the name needs the HTTP challenge")
	errNoCredentials    = errors.New("the secret with the credentials has been removed")
	errNotPropagated    = errors.New("the TXT value has not reached all DNS servers of the zone yet")
)

// providerError is a failure of the DNS provider, for which the CA is not to blame.
type providerError struct{ error }

func (e providerError) Unwrap() error { return e.error }

// txtRecord is the challenge record of a name at the provider. A name and its wildcard share it.
type txtRecord struct {
	client *acmedns.Client
	zone   acmedns.Zone
}

func (j *job) findRecord(ctx context.Context, p dnsProvider) (r txtRecord, err error) {
	j.zoneAskedAt = j.now()
	secret := j.store.Snapshot().Secret(p.secretID)
	if secret == nil {
		return r, errNoCredentials
	}
	if r.client, err = j.newDNSClient(p.name, secret.Spec.Data); err != nil {
		return r, err
	}
	ctx, cancel := context.WithTimeout(ctx, providerTimeout)
	defer cancel()
	r.zone, err = r.client.Zone(ctx, j.name)
	return r, err
}

// needsHTTP reports whether the HTTP challenge is the only one for c, as far as the provider has said.
func (s acmeSettings) needsHTTP(c *cluster.Certificate) bool {
	isExactOutsideZones := c.DNS.Problem.Code == codeOutsideZones && !domain.IsWildcard(c.Name)
	return !s.dns.isSet() || isExactOutsideZones
}

// mayFallBack reports whether the HTTP challenge is worth the risk of a refusal: the name answers it at public
// addresses, the provider keeps failing, or the certificate is about to expire. The precheck alone would miss a server
// behind NAT.
func mayFallBack(c *cluster.Certificate, seen precheckResult, now time.Time) bool {
	reachable := len(seen.unreachable) == 0 && slices.ContainsFunc(seen.addrs, cluster.IsPublic)
	expiresSoon := len(c.Chain) > 0 && c.NotAfter.Sub(now) < c.NotAfter.Sub(c.NotBefore)/6
	// Each refusal doubles the attempts, because the pause after it also delays repaired credentials.
	keepsFailing := c.Ordering.Outages>>c.Ordering.Refusals >= fallbackAttempts
	return reachable || keepsFailing || expiresSoon
}

// recheckZone shortens the pause after a failure if the name's zone has appeared at the provider.
func (j *job) recheckZone(ctx context.Context, c *cluster.Certificate) (err error) {
	if c.DNS.Problem.Code != codeOutsideZones || j.now().Sub(j.zoneAskedAt) < zoneInterval {
		return nil
	}
	if _, missing := j.findRecord(ctx, j.settings.dns); missing == nil {
		_, err = j.edit(ctx, func(c *cluster.Certificate) {
			c.DNS.Problem, c.Ordering.RetryAt = problem{}, c.Ordering.Earliest
		})
	}
	return err
}

// chooseChallenge sets a.record if the attempt uses the DNS challenge. After that has failed, the two challenges take
// turns for a name that may fall back.
func (a *attempt) chooseChallenge(ctx context.Context, c *cluster.Certificate) error {
	if !a.settings.dns.isSet() {
		return nil
	}
	exact := !domain.IsWildcard(a.name)
	dnsFailedLast := c.DNS.Problem.Code != "" && c.DNS.Problem == c.Ordering.Failure
	if exact && dnsFailedLast && mayFallBack(c, a.net.precheck(ctx, a.name, a.thumbprint), a.now()) {
		return nil
	}
	record, err := a.findRecord(ctx, a.settings.dns)
	switch {
	case err == nil:
		a.record = &record
		_, err = a.edit(ctx, func(c *cluster.Certificate) { a.noteDNSProblem(c, problem{}) })
		return err
	case a.settings.needsHTTP(c):
		return nil
	case exact && errors.Is(err, acmedns.ErrOutsideZones):
		outside := a.settings.dns.failure(err, a.now()).problem
		_, err = a.edit(ctx, func(c *cluster.Certificate) { a.noteDNSProblem(c, outside) })
		return errors.Join(err, errChallengeChanged)
	}
	return providerError{err}
}

func (j *job) noteDNSProblem(c *cluster.Certificate, p problem) {
	c.DNS.Problem, c.DNS.SecretID = p, j.settings.dns.secretID
}

// publish stores a TXT value, adds it, and waits until the CA can find it.
func (a *attempt) publish(ctx context.Context, value string) error {
	var before []cluster.TXTValue
	c, err := a.edit(ctx, func(c *cluster.Certificate) {
		added := cluster.TXTValue{Value: value, Order: c.Ordering.URL, Setting: a.settings.dns.setting}
		// A CA may give a new order the pending challenge of an earlier one.
		others := slices.DeleteFunc(slices.Clone(c.DNS.Values), func(v cluster.TXTValue) bool {
			return v.Value == added.Value && v.Setting == added.Setting
		})
		before, c.DNS.Values = c.DNS.Values, lastOf(append(others, added), maxTXTValues)
	})
	if err != nil {
		return err
	}
	r := a.record
	if err := r.client.Add(ctx, r.zone, a.name, value); err != nil {
		if errors.Is(err, acmedns.ErrDenied) || errors.Is(err, acmedns.ErrCNAME) { // nothing has been added
			_, notStored := a.edit(ctx, func(c *cluster.Certificate) { c.DNS.Values = before })
			err = errors.Join(err, notStored)
		}
		return providerError{err}
	}
	a.cleanUpAt = time.Time{} // the provider works again
	// Await leaves the decision to the CA in the end, because a firewall may hide the value from the leader. After a
	// refusal, slow DNS servers are more likely, so the order first waits for several attempts.
	patience := attemptTimeout
	if a.dnsRefused && c.Ordering.Outages < propagationAttempts {
		patience = 4 * a.precheckInterval
	}
	awaitCtx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if r.client.Await(awaitCtx, r.zone, a.name, value) != nil || !a.sleep(ctx, a.pauseBeforeChallenge()) {
		return providerError{errNotPropagated}
	}
	return nil
}

// pauseBeforeChallenge outlasts the CA's cache if that may have the record without the new value.
func (a *attempt) pauseBeforeChallenge() time.Duration {
	name, isWildcard := strings.CutPrefix(a.name, "*.")
	if !isWildcard {
		name = "*." + name
	}
	// The sibling shares the record. Its challenge ends with an update, which removes its value.
	sibling := a.store.Snapshot().Certificate(name)
	shared := sibling != nil && (len(sibling.DNS.Values) > 0 || a.now().Sub(sibling.UpdatedAt) < acmedns.RecordTTL)
	if shared || a.dnsRefused {
		return acmedns.RecordTTL
	}
	return anycastPause
}

// failure says what the error of an attempt means, and whether the DNS challenge is its cause.
func (a *attempt) failure(err error, outages int) (f failure, ofDNS bool) {
	if _, ok := errors.AsType[providerError](err); ok {
		return a.settings.dns.failure(err, a.now()), !errors.Is(err, errNotPropagated)
	}
	f = a.ca.failure(err, outages)
	if ofDNS = a.record != nil && f.Code == codeRefused; ofDNS {
		f.Cure = "Make sure that the name's public NS records lead to the provider of --acme-dns, " +
			"and that its CAA records allow this CA."
	}
	return f, ofDNS
}

func (p dnsProvider) failure(err error, now time.Time) (f failure) {
	hint := "Store credentials that may edit the name's zone with 'miniswarm secret update " + p.secret + " FILE'."
	switch {
	case errors.Is(err, acmedns.ErrOutsideZones):
		f.problem = problemf(codeOutsideZones, hint, "%v", err)
	case errors.Is(err, acmedns.ErrDenied):
		f.problem = problemf(codeDNSDenied, hint, "%v", err)
	case errors.Is(err, acmedns.ErrCNAME):
		f.problem = problemf(codeDNSFailed, "The certificate is then ordered automatically.", "%v", err)
	default:
		f.problem = problemf(codeDNSFailed, "If this persists, make sure that the managers reach the provider, and "+
			"port 53 of the zone's DNS servers.", "the DNS challenge with %s failed: %v", p.name, err)
	}
	if limit, ok := errors.AsType[*acmedns.RateLimitError](err); ok {
		f.Cure, f.retryAfter = "Wait for the next attempt.", now.Add(limit.RetryAfter)
	}
	return f
}

// withDNSProblem adds to the problem of a name why it does not use the DNS challenge.
func withDNSProblem(p, dns problem) problem {
	switch {
	case p.Code == "" && dns.Code == codeDNSDenied: // the HTTP challenge has stepped in, but the cause will not pass
		dns.Says = "at the last order, " + dns.Says
		return dns
	case p.Code == "" || dns.Code == "" || p == dns:
		return p
	case dns.Code == codeOutsideZones:
		p.Says += "; " + dns.Says
		return p
	}
	dns.Says += "; with the HTTP challenge, " + p.Says
	return dns
}
