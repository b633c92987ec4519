package identity

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"time"
)

const (
	rootValidity = 20 * 365 * 24 * time.Hour

	// DefaultValidity is how long a node certificate lasts unless the cluster's CAConfig.NodeCertExpiry says otherwise.
	DefaultValidity = 90 * 24 * time.Hour
	// MinValidity is the shortest validity that [CheckValidity] accepts.
	MinValidity = time.Hour

	// backdate is how long before now a certificate begins, so that peers whose clocks are behind accept it.
	backdate = time.Hour

	pemCertificate = "CERTIFICATE"
	pemRequest     = "CERTIFICATE REQUEST"
	pemKey         = "EC PRIVATE KEY"
)

// rootStart is when a new root becomes valid. It is fixed because the clock may be ahead when the root is created, and
// no certificate is valid before its root.
var rootStart = time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)

// CheckValidity returns Docker Swarm's error if d is shorter than [MinValidity]. A cluster update with such an expiry
// is refused.
func CheckValidity(d time.Duration) error {
	if d < MinValidity {
		return &StatusError{http.StatusBadRequest, "minimum certificate expiry time is: " + MinValidity.String()}
	}
	return nil
}

// RemovedFor returns how long managers refuse the certificate of a removed node, in a cluster with this NodeCertExpiry.
// It is longer than any certificate is valid, plus a week for clocks that differ.
func RemovedFor(expiry time.Duration) time.Duration {
	return max(DefaultValidity, expiry) + 7*24*time.Hour
}

// CAConfig has a CA's sources of time and randomness.
type CAConfig struct {
	Now  func() time.Time // nil: time.Now
	Rand io.Reader        // nil: crypto/rand.Reader; Go may ignore it for the root key
}

func (c CAConfig) withDefaults() CAConfig {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Rand == nil {
		c.Rand = rand.Reader
	}
	return c
}

// CA is a root certificate with its key. It is immutable. Every manager can load it from the PEM texts in the cluster
// object, but only the leader signs with it.
type CA struct {
	cfg  CAConfig
	root *Root
	cert *x509.Certificate // the certificate of key; the first of root
	key  crypto.Signer
}

// NewCA creates the root of a new cluster: ECDSA P-256, common name swarm-ca, valid for 20 years.
func NewCA(cfg CAConfig) (*CA, error) {
	cfg = cfg.withDefaults()
	key, err := ecdsa.GenerateKey(elliptic.P256(), cfg.Rand)
	if err != nil {
		return nil, fmt.Errorf("create root CA: generate key: %w", err)
	}
	serial, err := newSerial(cfg.Rand)
	if err != nil {
		return nil, fmt.Errorf("create root CA: %w", err)
	}
	now := cfg.Now()
	notBefore := now.Add(-backdate)
	if notBefore.After(rootStart) {
		notBefore = rootStart
	}
	template := &x509.Certificate{
		SerialNumber:          serial,
		Subject:               pkix.Name{CommonName: caName},
		NotBefore:             notBefore,
		NotAfter:              now.Add(rootValidity),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
	}
	der, err := x509.CreateCertificate(cfg.Rand, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("create root CA: self-sign: %w", err)
	}
	return newCA(cfg, pem.EncodeToMemory(&pem.Block{Type: pemCertificate, Bytes: der}), key)
}

// LoadCA returns the CA with these PEM texts. rootPEM may have several certificates; the key must belong to the first.
func LoadCA(rootPEM, keyPEM []byte, cfg CAConfig) (*CA, error) {
	key, err := parseKey(keyPEM)
	if err != nil {
		return nil, fmt.Errorf("load root CA: %w", err)
	}
	ca, err := newCA(cfg.withDefaults(), rootPEM, key)
	if err != nil {
		return nil, fmt.Errorf("load root CA: %w", err)
	}
	return ca, nil
}

// errKeyMismatch has Docker Swarm's text.
var errKeyMismatch = errors.New("certificate key mismatch")

func newCA(cfg CAConfig, rootPEM []byte, key crypto.Signer) (*CA, error) {
	root, err := ParseRoot(rootPEM)
	if err != nil {
		return nil, err
	}
	ca := &CA{cfg: cfg, root: root, cert: root.certs[0], key: key}
	if !certifies(ca.cert, key) {
		return nil, fmt.Errorf("%w: the key does not belong to the root certificate", errKeyMismatch)
	}
	return ca, nil
}

// Root returns the root certificate, which is public.
func (ca *CA) Root() *Root { return ca.root }

// KeyPEM returns the private key, to be kept in the replicated store. Whoever has the key can impersonate any node.
func (ca *CA) KeyPEM() ([]byte, error) {
	b, err := marshalKey(ca.key)
	if err != nil {
		return nil, fmt.Errorf("encode root CA key: %w"+hintBug, err)
	}
	return b, nil
}

// Issue signs the request csrPEM and returns id's certificate in PEM. Only the key of the request is used; its subject
// and names are ignored. The signature of the request proves that the sender has the key.
//
// The certificate begins an hour ago and is valid for the given time from now (0: [DefaultValidity]), but not longer
// than the root. An unusable request returns a [StatusError] with status 400.
func (ca *CA) Issue(csrPEM []byte, id Identity, validity time.Duration) ([]byte, error) {
	return ca.issue(csrPEM, id, validity, nil)
}

// issue is Issue. If cover is not nil, the certificate is provisional and also valid during that period.
func (ca *CA) issue(csrPEM []byte, id Identity, validity time.Duration, cover *Period) ([]byte, error) {
	csr, err := parseRequest(csrPEM)
	if err != nil {
		return nil, err
	}
	unit, err := unitOf(id.Role)
	if err != nil {
		return nil, fmt.Errorf("issue certificate for node %s: %w", id.NodeID, err)
	}
	if id.NodeID == "" || id.ClusterID == "" {
		return nil, fmt.Errorf("issue certificate for node %q of cluster %q: both ids are required"+hintBug,
			id.NodeID, id.ClusterID)
	}
	serial, err := newSerial(ca.cfg.Rand)
	if err != nil {
		return nil, fmt.Errorf("issue certificate for node %s: %w", id.NodeID, err)
	}
	if validity <= 0 {
		validity = DefaultValidity
	}
	now := ca.cfg.Now()
	period := Period{now.Add(-backdate), now.Add(validity)}
	names := dnsNames(unit, id)
	if cover != nil {
		period = period.covering(*cover)
		names = append(names, provisionalName)
	}
	if period.NotAfter.After(ca.cert.NotAfter) {
		period.NotAfter = ca.cert.NotAfter
	}
	template := &x509.Certificate{
		SerialNumber: serial,
		Subject: pkix.Name{
			CommonName:         id.NodeID,
			OrganizationalUnit: []string{unit},
			Organization:       []string{id.ClusterID},
		},
		DNSNames:              names,
		NotBefore:             period.NotBefore,
		NotAfter:              period.NotAfter,
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(ca.cfg.Rand, template, ca.cert, csr.PublicKey, ca.key)
	if err != nil {
		return nil, fmt.Errorf("issue certificate for node %s: the root CA's key cannot sign: %w; "+
			"the cluster needs a root CA with another key (see docs/certificates.md)", id.NodeID, err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: pemCertificate, Bytes: der}), nil
}

// dnsNames returns the DNS names in a node's certificate.
func dnsNames(unit string, id Identity) []string {
	names := []string{unit, id.NodeID}
	if id.Role == Manager {
		names = append(names, caName) // any manager may respond to requests for certificates
	}
	return names
}

// CrossSign signs the first certificate of other with this CA's key and returns the result in PEM. With it, a node that
// only trusts this CA's root can verify certificates signed by other.
func (ca *CA) CrossSign(other *Root) ([]byte, error) {
	serial, err := newSerial(ca.cfg.Rand)
	if err != nil {
		return nil, fmt.Errorf("cross-sign root CA: %w", err)
	}
	target := other.certs[0]
	template := &x509.Certificate{
		SerialNumber:          serial,
		RawSubject:            target.RawSubject,
		SubjectKeyId:          target.SubjectKeyId,
		NotBefore:             target.NotBefore,
		NotAfter:              target.NotAfter,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
	}
	der, err := x509.CreateCertificate(ca.cfg.Rand, template, ca.cert, target.PublicKey, ca.key)
	if err != nil { // a key that cannot sign never becomes the current root's
		return nil, fmt.Errorf("the current root CA's key cannot sign the new root CA: %w"+hintBug, err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: pemCertificate, Bytes: der}), nil
}

// newSerial returns 128 random bits. They are unique without a counter that the managers would have to share.
func newSerial(random io.Reader) (*big.Int, error) {
	b := make([]byte, 16)
	if _, err := io.ReadFull(random, b); err != nil {
		return nil, fmt.Errorf("create serial number: read random bytes: %w", err)
	}
	b[0] &= 0x7f // keeps the DER integer at 16 bytes
	b[15] |= 1   // a serial number must not be zero
	return new(big.Int).SetBytes(b), nil
}
