package certificates

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file is the cluster's own CA, which provides local HTTPS for private names such as shop.test.

const (
	// rootLifetime is long, because users install the root by hand.
	rootLifetime = 30 * 365 * day
	ownLifetime  = 90 * day
	// backdating allows for clients whose clocks are behind.
	backdating = time.Hour
)

// rootStart is fixed, because the root is never replaced, and the leader's clock may be ahead when it is made.
var rootStart = time.Date(2020, time.January, 1, 0, 0, 0, 0, time.UTC)

// newOwnCA returns a CA for private names. Browsers that trust it accept it for nothing else.
func newOwnCA(clusterID string, now time.Time) (*cluster.Issuer, error) {
	key, err := newKey()
	if err != nil {
		return nil, err
	}
	root := &x509.Certificate{
		Subject:   pkix.Name{Organization: []string{"miniswarm"}, CommonName: "Private names of cluster " + clusterID},
		NotBefore: rootStart, NotAfter: now.Add(rootLifetime),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},

		PermittedDNSDomainsCritical: true,
		PermittedDNSDomains:         []string{"internal", "test", "localhost", "home.arpa"},
		ExcludedIPRanges: []*net.IPNet{
			{IP: make(net.IP, net.IPv4len), Mask: make(net.IPMask, net.IPv4len)},
			{IP: make(net.IP, net.IPv6len), Mask: make(net.IPMask, net.IPv6len)},
		},
	}
	der, err := x509.CreateCertificate(rand.Reader, root, root, key.Public(), key)
	if err != nil {
		return nil, err
	}
	return &cluster.Issuer{ID: cluster.OwnIssuerID, Key: encodeKey(key), Root: encodeCertificate(der)}, nil
}

// signOwn returns a new certificate of the cluster's CA.
func signOwn(ca *cluster.Issuer, name string, now time.Time) (*bundle, error) {
	root, err := parseLeaf(ca.Root)
	if err != nil {
		return nil, err
	}
	rootKey, err := parseKey(ca.Key)
	if err != nil {
		return nil, err
	}
	key, err := newKey()
	if err != nil {
		return nil, err
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		Subject: commonName(name), DNSNames: []string{name}, BasicConstraintsValid: true,
		NotBefore: now.Add(-backdating), NotAfter: now.Add(ownLifetime),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}, root, key.Public(), rootKey)
	if err != nil {
		return nil, err
	}
	leaf, err := x509.ParseCertificate(der)
	return &bundle{leaf: leaf, chain: encodeCertificate(der), key: encodeKey(key)}, err
}

// commonName returns the subject for a name. X.509 allows no more than 64 characters there.
func commonName(name string) pkix.Name {
	if len(name) > 64 {
		return pkix.Name{}
	}
	return pkix.Name{CommonName: name}
}
