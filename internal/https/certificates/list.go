package certificates

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// This file derives what "domain ls" shows about each domain's certificate: its state, its problem and the next
// attempt. A certificate has a Thumbprint if it is ordered by ACME. The precheck is the leader's own DNS and HTTP test
// of a name before an order (precheck.go).

// List returns the domains of all services, sorted by name and path.
func List(snap *cluster.Snapshot, now time.Time) []api.Domain {
	list := []api.Domain{}
	account := snap.Issuer(settingsOf(snap).accountID())
	for svc := range snap.Services() {
		own := domain.Of(&svc.Spec)
		for _, d := range domain.Claimed(&svc.Spec) {
			shown := api.Domain{State: api.DomainPending}
			if c := snap.Certificate(d.Name); c != nil {
				shown = describe(snap, c, account, now)
			}
			shown.Name, shown.Path, shown.Port, shown.Service, shown.ServiceID = d.Name, d.Path, d.Port, svc.Spec.Name, svc.ID
			if !domain.HasName(own, d.Name) {
				shown.RedirectsTo = domain.RedirectTarget(own).URL()
			}
			list = append(list, shown)
		}
	}
	slices.SortFunc(list, func(a, b api.Domain) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Path, b.Path))
	})
	return list
}

// Names is [List] with one domain for each name, because paths share their certificate.
func Names(snap *cluster.Snapshot, now time.Time) []api.Domain {
	return slices.CompactFunc(List(snap, now), func(a, b api.Domain) bool { return a.Name == b.Name })
}

// LacksEmail reports whether all that a domain waits for is that the user asks for certificates.
func LacksEmail(d api.Domain) bool { return d.Code == codeNoEmail }

func describe(snap *cluster.Snapshot, c *cluster.Certificate, account *cluster.Issuer, now time.Time) api.Domain {
	d := api.Domain{Source: string(c.Source), Issuer: c.Issuer, Expires: c.NotAfter}
	p, blocked := c.Problem, c.Problem.Code != ""
	switch {
	case c.Thumbprint != "" && !now.Before(wantedAt(c)) && allDrained(snap):
		p, blocked = problemf(codeHeldBack, "Make a node active, unless you are testing a backup.",
			"no certificates are ordered while all nodes are drained"), true
	case c.Thumbprint != "":
		p, blocked, d.Next = describeOrdering(c, account, now)
		p = withDNSProblem(p, c.DNS.Problem)
	case c.Source == cluster.SourceCluster && (!blocked || p.Code == codeNotCovered):
		p, blocked, d.Next = problem{}, false, renewalByLifetime(c)
	case c.Source == cluster.SourceSecret && !blocked && c.NotAfter.Sub(now) < min(c.NotAfter.Sub(c.NotBefore)/4, 3*week):
		name := "NAME"
		if s := snap.Secret(c.Origin); s != nil {
			name = s.Spec.Name
		}
		p, blocked = problemf(codeExpiresSoon, secretHint("update", name),
			"the certificate in secret %s expires on %s", name, stamp(c.NotAfter)), true
	}
	d.Code, d.Says, d.Cure = p.Code, p.Says, p.Cure
	switch has := len(c.Chain) > 0; {
	case has && !now.Before(c.NotAfter):
		d.State, d.Says = api.DomainExpired, cmp.Or(d.Says, "the next certificate is being ordered")
	case has && blocked:
		d.State = api.DomainAtRisk
	case has:
		d.State = api.DomainValid
	case blocked:
		d.State = api.DomainMissing
	default:
		d.State = api.DomainPending
	}
	return d
}

// describeOrdering says what holds up the next certificate of the CA, and when it is tried.
func describeOrdering(
	c *cluster.Certificate, account *cluster.Issuer, now time.Time,
) (p problem, blocked bool, next time.Time) {
	if at := wantedAt(c); now.Before(at) {
		if !isPrecheckProblem(c.Problem) && c.Problem.Code != codeNotCovered {
			p = c.Problem
		}
		return p, false, at
	}
	o := c.Ordering
	if next = attemptAt(c, account, o.Circumstances); !next.After(now) {
		next = time.Time{}
	}
	switch {
	case o.Failure.Code == codeRefused && isPrecheckProblem(c.Problem): // the CA confirms the precheck
		p = c.Problem
		p.Says += "; " + o.Failure.Says
		return p, true, next
	case o.Failure.Code != "":
		return o.Failure, true, next
	case o.Key == nil && now.Before(allowedAt(c, account)):
		return problemf(codeHeldBack, "Wait, or provide a certificate with --domain-certificate.",
			"the order is delayed to stay within the CA's rate limits"), true, next
	}
	return c.Problem, false, next
}
