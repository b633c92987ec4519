package certificates

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/service/contentversions"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file reads custom certificates, including wildcard certificates, from secrets.

// secretNames returns the names of the secrets from which a service with these labels takes certificates.
func secretNames(snap *cluster.Snapshot, labels map[string]string) (names []string) {
	for _, name := range settings.Items(settings.DomainCertificate.Text(labels)) {
		names = append(names, contentversions.NameInStack(snap, cluster.KindSecret, name, labels))
	}
	return names
}

// customCertificate is what a secret holds: a certificate, or the reason why it is none.
type customCertificate struct {
	id string
	*bundle
	err error
}

// secretCache has the secrets that were read, by id. The content of an id never changes.
type secretCache map[string]customCertificate

func (c secretCache) read(v contentversions.Version) customCertificate {
	b, ok := c[v.ID]
	if !ok {
		b.id = v.ID
		b.bundle, b.err = parseBundle(v.Spec.Data)
		c[v.ID] = b
	}
	return b
}

// choose returns the certificate for a name that lasts longest. If the secrets have none, it says why.
func (c secretCache) choose(
	snap *cluster.Snapshot, secrets []string, name string, now time.Time,
) (customCertificate, problem) {
	var best customCertificate
	var broken, uncovered problem
	for _, secret := range secrets {
		v, ok := contentversions.Current(snap, cluster.KindSecret, secret)
		if !ok {
			broken = problemf(codeNoSecret, secretHint("create", secret), "there is no secret %s", secret)
			continue
		}
		switch b, hint := c.read(v), secretHint("update", secret); {
		case b.err != nil:
			broken = problemf(codeBadSecret, "Run "+anotherSecret+".", "secret %s %v", secret, b.err)
		case !b.covers(name):
			uncovered = problemf(codeNotCovered, "To provide one for this name, run "+anotherSecret+".",
				"the certificate in secret %s does not cover %s (%s)", secret, name, namesOf(b.bundle))
		case now.Before(b.leaf.NotBefore):
			broken = problemf(codeBadSecret, "It is used from then on.",
				"the certificate in secret %s is not valid before %s", secret, stamp(b.leaf.NotBefore))
		case !b.validAt(now):
			broken = problemf(codeBadSecret, hint, "the certificate in secret %s expired on %s", secret,
				stamp(b.leaf.NotAfter))
		case best.bundle == nil || b.leaf.NotAfter.After(best.leaf.NotAfter):
			best = b
		}
	}
	if best.bundle != nil {
		return best, problem{}
	}
	return best, cmp.Or(broken, uncovered)
}

func namesOf(b *bundle) string {
	if len(b.leaf.DNSNames) == 0 {
		return "it has no subjectAltName"
	}
	return "it is for " + strings.Join(b.leaf.DNSNames, ", ")
}

// anotherSecret is the advice where new content would destroy what a secret is for: a password that was named by
// mistake, or the certificate of other names.
var anotherSecret = secretCommand("create", "NEW") + ", and name NEW in --domain-certificate"

func secretHint(verb, secret string) string { return "Run " + secretCommand(verb, secret) + "." }

func secretCommand(verb, secret string) string {
	return fmt.Sprintf("'cat CHAIN.pem KEY.pem | miniswarm secret %s %s -'", verb, secret)
}

func stamp(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }
