package certificates

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/mholt/acmez/v3/acme"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file decides where each name's certificate comes from (a secret, the cluster's CA or ACME), and removes unused
// certificates.

const (
	// A name that no service has keeps its ordered certificate and its back-off for keepUnused, so that removing and
	// deploying a stack costs no order. No more than maxUnused names do.
	keepUnused = 30 * day
	maxUnused  = 200
	// maxChanges bounds a transaction. The next pass makes the rest.
	maxChanges = 64
)

// acmeSettings are the cluster's settings for ordering. Without an e-mail address nothing is ordered.
type acmeSettings struct {
	email, directory, root string
	dns                    dnsProvider
}

func settingsOf(snap *cluster.Snapshot) acmeSettings {
	var labels map[string]string
	if c := snap.Cluster(); c != nil {
		labels = c.Spec.Labels
	}
	text := func(s *settings.Setting) string { return strings.TrimSpace(s.Text(labels)) }
	return acmeSettings{
		email: text(settings.ACMEEmail), directory: text(settings.ACMEDirectory), root: text(settings.ACMERoot),
		dns: providerOf(snap, text(settings.ACMEDNS)),
	}
}

func (s acmeSettings) lacksProviderFor(name string) bool {
	return domain.IsWildcard(name) && !s.dns.isSet()
}

// accountID returns the id of the issuer that has the key of the account.
func (s acmeSettings) accountID() string { return digest(s.directory) }

func digest(parts ...any) string {
	sum := sha256.Sum256(fmt.Appendln(nil, parts...))
	return fmt.Sprintf("%x", sum[:12])
}

// allDrained reports whether the cluster may be a test restore of a backup. Its orders would succeed, because the real
// nodes respond to challenges for the same account, and would use up the real cluster's limits.
func allDrained(snap *cluster.Snapshot) bool {
	for n := range snap.Nodes() {
		if n.Spec.Availability != swarm.NodeAvailabilityDrain {
			return false
		}
	}
	return true
}

// namesInUse returns the names that services have, each with the secrets that these services name.
func namesInUse(snap *cluster.Snapshot) map[string][]string {
	names := map[string][]string{}
	for svc := range snap.Services() {
		if domains := domain.Claimed(&svc.Spec); len(domains) > 0 {
			secrets := secretNames(snap, svc.Spec.Labels)
			for _, d := range domains {
				names[d.Name] = append(names[d.Name], secrets...)
			}
		}
	}
	return names
}

// planner finds the changes that need no CA outside the cluster.
type planner struct {
	snap     *cluster.Snapshot
	now      time.Time
	secrets  secretCache
	settings acmeSettings

	issuers map[string]*cluster.Issuer // those that changes creates
	changes []cluster.Change
}

// plan returns the next changes, none if the certificates are as they should be.
func plan(
	snap *cluster.Snapshot, secrets secretCache, now time.Time, steady wallclock.Steady,
) ([]cluster.Change, error) {
	p := planner{snap: snap, now: now, secrets: secrets, settings: settingsOf(snap)}
	p.issuers = map[string]*cluster.Issuer{}
	maps.DeleteFunc(secrets, func(id string, _ customCertificate) bool { return snap.Secret(id) == nil })
	names := namesInUse(snap)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		old, next := snap.Certificate(name), cluster.Certificate{ID: name, Name: name}
		if old != nil {
			next = *old
		}
		if err := p.provide(&next, names[name]); err != nil {
			return nil, fmt.Errorf("certificate for %s: %w", name, err)
		}
		if old == nil {
			p.changes = append(p.changes, cluster.CreateOf(&next))
		} else if !reflect.DeepEqual(old, &next) {
			p.changes = append(p.changes, cluster.UpdateOf(&next))
		}
		if len(p.changes) >= maxChanges {
			return p.changes, nil
		}
	}
	p.retire(names, steady.AllowsExpiry(keepUnused))
	p.redateOrders()
	return p.changes[:min(len(p.changes), maxChanges)], nil
}

// provide gives c a certificate, or hands it to the ACME account. What c has stays until there is something better.
func (p *planner) provide(c *cluster.Certificate, secrets []string) error {
	before := c.Problem
	own, why := p.secrets.choose(p.snap, secrets, c.Name, p.now)
	why.Says += insteadOf(why, c.Name, p.settings)
	c.UnusedSince, c.Thumbprint, c.Problem = time.Time{}, "", why
	switch {
	case own.bundle != nil:
		if c.Source != cluster.SourceSecret || c.Origin != own.id {
			own.install(c, cluster.SourceSecret, own.id)
		}
	case why.Code != "" && why.Code != codeNotCovered:
		// The broken secret may be meant for this name, which its owner may not want in a public CA's logs.
	case domain.Private(c.Name):
		return p.sign(c)
	case p.settings.email == "" && domain.Unofficial(c.Name):
		c.Problem = cmp.Or(why, problemf(codeNoEmail,
			"Use a name that ends in .internal, or provide a certificate with --domain-certificate.",
			"public CAs do not issue certificates for this domain suffix"))
	case p.settings.email == "":
		c.Problem = cmp.Or(why, problemf(codeNoEmail,
			"Run 'miniswarm update --acme-email ADDRESS', which accepts the CA's terms, or provide a certificate "+
				"with --domain-certificate.", "no certificate is ordered, because the cluster has no e-mail address"))
	case p.settings.lacksProviderFor(c.Name):
		c.Problem = cmp.Or(why, problemf(codeNoProvider,
			"Run 'miniswarm update --acme-dns PROVIDER:SECRET', or provide a certificate with --domain-certificate.",
			"a wildcard needs the DNS challenge, and the cluster has no DNS provider"))
	case p.mayShareWildcard(c):
		w := p.snap.Certificate(domain.WildcardOf(c.Name))
		c.Chain, c.Key, c.Source, c.Origin, c.Issuer = w.Chain, w.Key, w.Source, w.Name, w.Issuer
		c.NotBefore, c.NotAfter, c.Problem = w.NotBefore, w.NotAfter, problem{}
	default:
		if isPrecheckProblem(before) {
			c.Problem = before
		}
		return p.delegate(c)
	}
	return nil
}

// mayShareWildcard reports whether a copy of its wildcard's certificate saves c an order. If the wildcard goes away, or
// its renewal is overdue, the copy serves until c has its own. A name that has its own keeps renewing it, which does
// not count against the CA's limit for new names.
func (p *planner) mayShareWildcard(c *cluster.Certificate) bool {
	w := p.snap.Certificate(domain.WildcardOf(c.Name))
	if w == nil || w.Thumbprint == "" || w.Origin != p.settings.directory {
		return false
	}
	hasOwn := c.Source == cluster.SourceACME && c.Origin != w.Name || c.Ordering.Key != nil
	isOverdue := w.NotAfter.Sub(p.now) < w.NotAfter.Sub(w.NotBefore)/6
	return !hasOwn && !isOverdue
}

func (p *planner) sign(c *cluster.Certificate) error {
	if c.Source == cluster.SourceCluster && !p.now.Before(c.NotBefore) && p.now.Before(renewalByLifetime(c)) {
		return nil
	}
	ca, err := p.issuer(cluster.OwnIssuerID, func() (*cluster.Issuer, error) {
		return newOwnCA(p.snap.Cluster().ID, p.now)
	})
	if err != nil {
		return err
	}
	b, err := signOwn(ca, c.Name, p.now)
	if err == nil {
		b.install(c, cluster.SourceCluster, "")
	}
	return err
}

// delegate gives c the account's thumbprint, which marks c to be ordered by ACME (job.go).
func (p *planner) delegate(c *cluster.Certificate) error {
	id := p.settings.accountID()
	account, err := p.issuer(id, func() (*cluster.Issuer, error) {
		key, err := newKey()
		if err != nil {
			return nil, err
		}
		return &cluster.Issuer{ID: id, Key: encodeKey(key)}, nil
	})
	if err != nil {
		return err
	}
	key, err := parseKey(account.Key)
	if err != nil {
		return fmt.Errorf("the ACME account %w", err)
	}
	if c.Ordering.Directory != p.settings.directory {
		c.Ordering = cluster.Ordering{Directory: p.settings.directory}
	}
	if c.DNS.SecretID != p.settings.dns.secretID {
		c.DNS.Problem, c.DNS.SecretID = problem{}, ""
	}
	forgetFuture(c, p.now)
	c.Thumbprint, err = (&acme.Account{PrivateKey: key}).Thumbprint()
	return err
}

func (p *planner) issuer(id string, create func() (*cluster.Issuer, error)) (*cluster.Issuer, error) {
	if i := cmp.Or(p.snap.Issuer(id), p.issuers[id]); i != nil {
		return i, nil
	}
	i, err := create()
	if err == nil {
		p.issuers[id], p.changes = i, append(p.changes, cluster.CreateOf(i))
	}
	return i, err
}

// redateOrders counts the account's orders from the future as placed now. They would block new ones until their date.
func (p *planner) redateOrders() {
	account := p.snap.Issuer(p.settings.accountID())
	if account == nil {
		return
	}
	next := *account
	next.Orders = slices.Clone(account.Orders)
	for i, at := range next.Orders {
		if wallclock.Future(at, p.now) {
			next.Orders[i] = p.now
		}
	}
	if !slices.Equal(next.Orders, account.Orders) {
		p.changes = append(p.changes, cluster.UpdateOf(&next))
	}
}

// retire marks and removes the certificates of names that are not in use.
func (p *planner) retire(inUse map[string][]string, mayExpire bool) {
	var kept []*cluster.Certificate
	for c := range p.snap.Certificates() {
		switch _, used := inUse[c.Name]; {
		case used:
		case c.Ordering.Directory == "", mayExpire && !c.UnusedSince.IsZero() && p.now.Sub(c.UnusedSince) > keepUnused:
			p.changes = append(p.changes, cluster.RemoveSeen(c))
		case c.UnusedSince.IsZero():
			next := *c
			if c.Source != cluster.SourceACME { // a user's key does not outlast its secret
				next = cluster.Certificate{ID: c.ID, Meta: c.Meta, Name: c.Name, Ordering: c.Ordering, Issued: c.Issued, DNS: c.DNS}
			}
			next.UnusedSince, next.Thumbprint = p.now, ""
			p.changes = append(p.changes, cluster.UpdateOf(&next))
		case len(c.DNS.Values) == 0:
			kept = append(kept, c)
		}
	}
	slices.SortStableFunc(kept, func(a, b *cluster.Certificate) int { return b.UnusedSince.Compare(a.UnusedSince) })
	for _, c := range kept[min(len(kept), maxUnused):] {
		p.changes = append(p.changes, cluster.RemoveSeen(c))
	}
}
