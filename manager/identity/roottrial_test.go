package identity

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// editedRoot returns a root certificate that edit has changed, and its key.
func editedRoot(edit func(*x509.Certificate)) (cert, key []byte) {
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "x"},
		NotBefore: time.Now().Add(-time.Minute), NotAfter: time.Now().Add(2 * year),
		KeyUsage: x509.KeyUsageCertSign, BasicConstraintsValid: true, IsCA: true}
	edit(template)
	k := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	der := must(x509.CreateCertificate(rand.Reader, template, template, k.Public(), k))
	return pem.EncodeToMemory(&pem.Block{Type: pemCertificate, Bytes: der}), must(marshalKey(k))
}

func onlyDigitalSignature(c *x509.Certificate) { c.KeyUsage = x509.KeyUsageDigitalSignature }

func TestRootIsTriedBeforeItIsStored(t *testing.T) {
	for name, c := range map[string]struct {
		edit   func(*x509.Certificate)
		reason string // empty if the root works
	}{
		"no key usage":       {func(c *x509.Certificate) { c.KeyUsage = 0 }, ""},
		"no intermediates":   {func(c *x509.Certificate) { c.MaxPathLenZero = true }, ""},
		"may not sign":       {onlyDigitalSignature, "keyCertSign"},
		"other names":        {func(c *x509.Certificate) { c.PermittedDNSDomains = []string{"example.com"} }, "name"},
		"no names of worker": {func(c *x509.Certificate) { c.ExcludedDNSDomains = []string{workerUnit} }, "name"},
		"only for servers": {
			func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} }, "usage",
		},
		"only for clients": {
			func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }, "usage",
		},
	} {
		t.Run(name, func(t *testing.T) {
			a := newAuthority(t)
			cert, key := editedRoot(c.edit)
			_, atInit := a.FirstRoot(swarm.CAConfig{SigningCACert: string(cert), SigningCAKey: string(key)})
			for _, err := range []error{atInit, a.change(supply(cert, key))} {
				if c.reason == "" && err != nil || c.reason != "" &&
					(err == nil || statusOf(err) != http.StatusBadRequest || !strings.Contains(err.Error(), c.reason)) {
					t.Errorf("got %v, want a refusal with %q", err, c.reason)
				}
			}
			if c.reason == "" || name == "no names of worker" { // an external CA is tried with a manager's names
				return
			}
			external := newCFSSL(t, cert, key)
			external.accept(a.c.RootCA)
			err := a.change(func(want *swarm.CAConfig) {
				want.SigningCACert, want.ExternalCAs = string(cert), []*swarm.ExternalCA{external.spec(cert)}
			})
			if err == nil {
				t.Error("the root was accepted with an external CA")
			}
		})
	}
}

func TestRootWhoseKeyCannotSignIsRefused(t *testing.T) {
	a := newAuthority(t)
	t.Setenv("GODEBUG", "rsa1024min=0") // to make a key that Go does not use otherwise
	k := must(rsa.GenerateKey(rand.Reader, 512))
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "x"},
		NotBefore: time.Now().Add(-time.Minute), NotAfter: time.Now().Add(2 * year),
		BasicConstraintsValid: true, IsCA: true}
	der := must(x509.CreateCertificate(rand.Reader, template, template, k.Public(), k))
	cert := pem.EncodeToMemory(&pem.Block{Type: pemCertificate, Bytes: der})
	key := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(k)})
	t.Setenv("GODEBUG", "rsa1024min=1")
	if err := a.change(supply(cert, key)); err == nil || statusOf(err) != http.StatusBadRequest {
		t.Errorf("got %v, want a refusal", err)
	}
}

// A manager of an earlier version may have begun the rotation.
func TestRotationToARootThatCannotWorkKeepsTheOldRoot(t *testing.T) {
	a := newAuthority(t)
	cert, key := editedRoot(onlyDigitalSignature)
	a.c.Rotation = &cluster.RootRotation{RootCA: cert, RootCAKey: key}
	if _, err := a.Complete(a.c); err == nil {
		t.Error("the rotation has ended")
	}
	if err := a.change(func(c *swarm.CAConfig) { c.ForceRotate++ }); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Complete(a.c); err != nil {
		t.Errorf("the rotation that replaces it: %v", err)
	}
}
