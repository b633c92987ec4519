package identity

import (
	"crypto/x509"
	"slices"
	"time"
)

// When a certificate is not valid by a manager's clock, the manager cannot tell whether the clock is wrong now or was
// wrong before. So it issues a provisional certificate, which is valid both now and whenever the replaced one was.
const (
	// provisionalName is the DNS name that marks a provisional certificate.
	provisionalName = "swarm-provisional"
	// provisionalFor is how long after its beginning a provisional certificate is renewed at the latest. That leaves
	// time to correct a clock. The certificate must not stay, because it may be valid for longer than [RemovedFor].
	provisionalFor = 7 * 24 * time.Hour
)

// Period is the validity period of a certificate.
type Period struct {
	NotBefore, NotAfter time.Time
}

func periodOf(cert *x509.Certificate) Period { return Period{cert.NotBefore, cert.NotAfter} }

// Period returns the validity period of the certificate.
func (c *Credentials) Period() Period { return periodOf(c.leaf) }

func (c *Credentials) provisional() bool { return slices.Contains(c.leaf.DNSNames, provisionalName) }

// covering returns the shortest period that contains p and other.
func (p Period) covering(other Period) Period {
	if other.NotBefore.Before(p.NotBefore) {
		p.NotBefore = other.NotBefore
	}
	if other.NotAfter.After(p.NotAfter) {
		p.NotAfter = other.NotAfter
	}
	return p
}

// nearest returns the time within p that is closest to t.
func (p Period) nearest(t time.Time) time.Time {
	switch {
	case t.Before(p.NotBefore):
		return p.NotBefore
	case t.After(p.NotAfter):
		return p.NotAfter
	}
	return t
}
