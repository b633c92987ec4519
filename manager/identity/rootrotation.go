package identity

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// minRootValidity is how long a root certificate supplied by a person must still be valid, as in Docker Swarm.
const minRootValidity = 365 * 24 * time.Hour

// Configure returns cluster c with want as its CAConfig. This keeps the root, or begins, changes or ends a rotation of
// the root (swarm-semantics.md, 8.5). The signing certificate and key in want go into the cluster's root and are not
// kept in the spec. External CAs that the result depends on must sign a trial certificate; see checkExternalCA.
// Refusals are [*StatusError]s with Docker Swarm's texts.
func (a *Authority) Configure(ctx context.Context, c *cluster.Cluster, want swarm.CAConfig) (*cluster.Cluster, error) {
	next := *c
	next.Spec.CAConfig = want
	next.Spec.CAConfig.SigningCACert, next.Spec.CAConfig.SigningCAKey = "", ""
	want.SigningCACert = string(normalisePEM([]byte(want.SigningCACert)))
	if signerUnchanged(c, want) {
		return &next, nil
	}
	if err := a.configure(ctx, &next, want); err != nil {
		return nil, err
	}
	if err := a.checkNewExternalCAs(ctx, c, &next); err != nil {
		return nil, err
	}
	next.LastForcedRotation = want.ForceRotate
	return &next, describeRoot(&next)
}

// signerUnchanged reports whether want changes nothing about who signs certificates. Then no external CA has to be
// asked, and other settings can be changed while an external CA is down. A shorter expiry counts as a change: the
// external CA decides how long certificates are valid, and managers refuse certificates that are valid for too long.
func signerUnchanged(c *cluster.Cluster, want swarm.CAConfig) bool {
	return want.SigningCACert == "" && want.SigningCAKey == "" && want.ForceRotate == c.LastForcedRotation &&
		RemovedFor(want.NodeCertExpiry) >= RemovedFor(c.Spec.CAConfig.NodeCertExpiry) &&
		slices.EqualFunc(want.ExternalCAs, c.Spec.CAConfig.ExternalCAs, func(a, b *swarm.ExternalCA) bool {
			return a.Protocol == b.Protocol && a.URL == b.URL && a.CACert == b.CACert && maps.Equal(a.Options, b.Options)
		})
}

// configure changes the root, the root key and the rotation of next.
func (a *Authority) configure(ctx context.Context, next *cluster.Cluster, want swarm.CAConfig) error {
	if want.SigningCAKey != "" && want.SigningCACert == "" {
		return apierror.RootCertMissing.Mark(
			badRequest("if a signing CA key is provided, the signing CA cert must also be provided"))
	}
	current := normalisePEM(next.RootCA)
	same := bytes.Equal(current, []byte(want.SigningCACert))
	if len(next.RootCAKey) == 0 && !(same && want.SigningCAKey != "") {
		urls := externalURLs(want.ExternalCAs, current, current)
		if err := a.checkExternalCA(ctx, urls, current, "current", want.NodeCertExpiry); err != nil {
			return err
		}
	}
	if want.SigningCACert == "" {
		if want.ForceRotate != next.LastForcedRotation {
			ca, err := NewCA(a.ca)
			if err != nil {
				return err
			}
			return a.beginRotation(ctx, next, want, ca.root, ca)
		}
		if r := next.Rotation; r != nil && len(r.RootCAKey) == 0 {
			root := normalisePEM(r.RootCA)
			return a.checkExternalCA(ctx, externalURLs(want.ExternalCAs, current, root), root, "next", want.NodeCertExpiry)
		}
		return nil
	}
	root, ca, err := a.parseSuppliedRoot(want)
	if err != nil {
		return err
	}
	if ca == nil {
		urls := externalURLs(want.ExternalCAs, current, root.pem)
		if err := a.checkExternalCA(ctx, urls, root.pem, "desired", want.NodeCertExpiry); err != nil {
			return err
		}
	}
	var key []byte
	if ca != nil {
		if key, err = ca.KeyPEM(); err != nil {
			return err
		}
	}
	switch r := next.Rotation; {
	case same: // only the owner of the key changes; a current rotation is cancelled
		next.RootCAKey, next.Rotation = key, nil
		return nil
	case r != nil && bytes.Equal(normalisePEM(r.RootCA), root.pem):
		changed := *r
		changed.RootCAKey = key
		next.Rotation = &changed
		return nil
	}
	return a.beginRotation(ctx, next, want, root, ca)
}

// checkNewExternalCAs has newly configured external CAs sign a trial certificate, even if the managers have the root
// key. Once an external CA is configured, only it signs. If it did not work, no node could join, renew or change its
// role. External CAs that were configured for the root before need no trial, unless the expiry becomes shorter. Without
// a root key, configure has already checked them.
func (a *Authority) checkNewExternalCAs(ctx context.Context, before, next *cluster.Cluster) error {
	root, key, _ := signingRoot(next)
	if len(key) == 0 {
		return nil
	}
	var known []string
	if was, _, _ := signingRoot(before); bytes.Equal(normalisePEM(was), normalisePEM(root)) ||
		bytes.Equal(normalisePEM(before.RootCA), normalisePEM(root)) {
		known = externalURLs(before.Spec.CAConfig.ExternalCAs, before.RootCA, root)
	}
	urls := externalURLs(next.Spec.CAConfig.ExternalCAs, next.RootCA, root)
	expiry := next.Spec.CAConfig.NodeCertExpiry
	isNew := func(u string) bool { return !slices.Contains(known, u) }
	shorter := RemovedFor(expiry) < RemovedFor(before.Spec.CAConfig.NodeCertExpiry)
	if !slices.ContainsFunc(urls, isNew) && (len(urls) == 0 || !shorter) {
		return nil
	}
	which := "current"
	if next.Rotation != nil {
		which = "desired"
	}
	return a.checkExternalCA(ctx, urls, root, which, expiry)
}

// FirstRoot returns the root CA of a new cluster: a new one, or the one in want if want has its key. If an external CA
// has the key, FirstRoot returns a new root, and [Authority.ConfigureFirst] begins a rotation to the external CA's
// root. The first certificate is needed to connect to the external CA.
func (a *Authority) FirstRoot(want swarm.CAConfig) (*CA, error) {
	switch {
	case want.SigningCAKey == "" && (want.SigningCACert == "" || len(want.ExternalCAs) > 0):
		return NewCA(a.ca)
	case want.SigningCACert == "" || want.SigningCAKey == "":
		return nil, badRequest("the root CA of a new swarm needs both its certificate and its key, " +
			"or an external CA that has the key")
	}
	want.SigningCACert = string(normalisePEM([]byte(want.SigningCACert)))
	_, ca, err := a.parseSuppliedRoot(want)
	return ca, err
}

// ConfigureFirst returns the new cluster c with want as its first CAConfig. c has the root of FirstRoot. See
// [Authority.Configure].
func (a *Authority) ConfigureFirst(
	ctx context.Context, c *cluster.Cluster, want swarm.CAConfig,
) (*cluster.Cluster, error) {
	created := *c
	created.LastForcedRotation = want.ForceRotate // a new cluster has no older root to replace
	if want.SigningCAKey != "" {
		want.SigningCACert, want.SigningCAKey = "", "" // FirstRoot has already used them
	}
	want.NodeCertExpiry = c.Spec.CAConfig.NodeCertExpiry
	return a.Configure(ctx, &created, want)
}

// parseSuppliedRoot checks the root certificate that a person supplies in want. ca is nil if an external CA has the
// key.
func (a *Authority) parseSuppliedRoot(want swarm.CAConfig) (*Root, *CA, error) {
	root, err := ParseRoot([]byte(want.SigningCACert))
	if err != nil {
		return nil, nil, badRequest("%s", err)
	}
	for _, cert := range root.certs {
		own := x509.NewCertPool()
		own.AddCert(cert)
		opts := x509.VerifyOptions{Roots: own, CurrentTime: a.cfg.Now(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
		if _, err := cert.Verify(opts); err != nil {
			return nil, nil, apierror.BadRootCert.Mark(
				badRequest("error while validating Root CA Certificate: %s", err))
		}
	}
	var ca *CA
	if want.SigningCAKey != "" {
		// The error has no part of the key.
		ca, err = LoadCA(root.pem, []byte(want.SigningCAKey), a.ca)
		if errors.Is(err, errKeyMismatch) {
			return nil, nil, apierror.RootKeyMismatch.Mark(badRequest("%s", errKeyMismatch))
		}
		if err != nil {
			return nil, nil, badRequest("%s", err)
		}
	}
	switch {
	case len(root.certs) != 1:
		return nil, nil, apierror.SeveralRootCerts.Mark(
			badRequest("the desired CA certificate cannot contain multiple certificates"))
	case root.certs[0].NotAfter.Before(a.cfg.Now().Add(minRootValidity)):
		return nil, nil, badRequest("CA certificate expires too soon: on %s; "+
			"use one that is valid for at least a year, until %s or later",
			root.certs[0].NotAfter.UTC().Format(time.DateOnly), a.cfg.Now().Add(minRootValidity).UTC().Format(time.DateOnly))
	}
	if ca != nil { // otherwise checkExternalCA has a trial certificate signed
		if err := tryRoot(ca); err != nil {
			return nil, nil, badRequest("the desired root CA cannot be used, and nothing was changed: %s", err)
		}
	}
	return root, ca, nil
}

// beginRotation begins a rotation to root and replaces a current rotation. Certificates that were issued during the
// current rotation also descend from the present root, so they remain valid. ca is nil if an external CA has root's
// key.
func (a *Authority) beginRotation(
	ctx context.Context, next *cluster.Cluster, want swarm.CAConfig, root *Root, ca *CA,
) error {
	old, err := ParseRoot(next.RootCA)
	if err != nil {
		return fmt.Errorf("cannot rotate the root CA: %w", storedRootError(err))
	}
	if bytes.Equal(old.certs[0].RawSubjectPublicKeyInfo, root.certs[0].RawSubjectPublicKeyInfo) {
		return apierror.SameRootKey.Mark(badRequest("Cannot update to a cert with an identical key"))
	}
	rotation := &cluster.RootRotation{RootCA: root.pem}
	if ca != nil {
		if rotation.RootCAKey, err = ca.KeyPEM(); err != nil {
			return err
		}
	}
	switch {
	case len(next.RootCAKey) > 0:
		signer, err := LoadCA(next.RootCA, next.RootCAKey, a.ca)
		if err != nil {
			return fmt.Errorf("cannot rotate the root CA: %w", storedRootError(err))
		}
		rotation.CrossSigned, err = signer.CrossSign(root)
		if err != nil {
			return fmt.Errorf("cannot rotate the root CA: %w", err)
		}
	case ca == nil:
		return apierror.BetweenExternalCAs.Mark(
			badRequest("rotating from one external CA to a different external CA is not supported"))
	default:
		current := normalisePEM(next.RootCA)
		rotation.CrossSigned, err = a.crossSignExternally(ctx, externalURLs(want.ExternalCAs, current, current), old, ca)
		if err != nil {
			return fmt.Errorf("rotation not started: the current external CA must sign the new root CA "+
				"so that nodes accept each other during the rotation: %w", err)
		}
	}
	next.Rotation = rotation
	return nil
}

// Complete returns cluster c after its rotation: without the old root, and with new join tokens, because tokens have
// the digest of the root.
func (a *Authority) Complete(c *cluster.Cluster) (*cluster.Cluster, error) {
	next := *c
	next.RootCA, next.RootCAKey, next.Rotation = c.Rotation.RootCA, c.Rotation.RootCAKey, nil
	if len(next.RootCAKey) > 0 { // a manager of an earlier version may have begun the rotation without a trial
		ca, err := LoadCA(next.RootCA, next.RootCAKey, a.ca)
		if err == nil {
			err = tryRoot(ca)
		}
		if err != nil {
			return nil, fmt.Errorf("the new root CA cannot be used, so the old one stays: %w; "+
				"start the rotation over with 'miniswarm ca --rotate'", err)
		}
	}
	var err error
	if next.JoinTokens, err = NewJoinTokens(next.RootCA, a.cfg.Rand); err != nil {
		return nil, fmt.Errorf("complete the rotation of the root CA: %w", err)
	}
	return &next, describeRoot(&next)
}

// describeRoot sets the TLS info that the Engine API shows. As in Docker Swarm, during a rotation the trusted root is
// the old one and the issuer is the new one.
func describeRoot(c *cluster.Cluster) error {
	root, err := ParseRoot(c.RootCA)
	if err != nil {
		return fmt.Errorf("nothing was changed: read the cluster's current root CA: %w"+hintBug, err)
	}
	c.TLSInfo, c.RootRotationInProgress = root.TLSInfo(), c.Rotation != nil
	if c.Rotation == nil {
		return nil
	}
	if root, err = ParseRoot(c.Rotation.RootCA); err != nil {
		return fmt.Errorf("nothing was changed: the stored root CA of an unfinished rotation is damaged: %w; "+
			"start the rotation over with 'miniswarm ca --rotate'", err)
	}
	issuer := root.TLSInfo()
	c.TLSInfo.CertIssuerSubject, c.TLSInfo.CertIssuerPublicKey = issuer.CertIssuerSubject, issuer.CertIssuerPublicKey
	return nil
}

// Outstanding returns the ids of the nodes that do not show a certificate of the cluster's new root yet. A rotation
// waits for all of them, also for nodes that are down (swarm-semantics.md, 8.5).
func Outstanding(snap *cluster.Snapshot) (ids []string) {
	c := snap.Cluster()
	if c == nil || c.Rotation == nil {
		return nil
	}
	for n := range snap.Nodes() {
		shown := n.Description.TLSInfo
		if !bytes.Equal(shown.CertIssuerPublicKey, c.TLSInfo.CertIssuerPublicKey) ||
			!bytes.Equal(shown.CertIssuerSubject, c.TLSInfo.CertIssuerSubject) {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// normalisePEM removes the text around certificates in PEM, so that equal certificates have equal texts. It returns
// text unchanged if it has no certificates.
func normalisePEM(text []byte) []byte {
	certs, err := parseCertificates(text)
	if err != nil {
		return text
	}
	return encodeCertificates(certs...)
}

// trialID has the length and the letters of the ids of nodes and clusters.
const trialID = "trial00000000000000000000"

// tryRoot issues a certificate for each role and verifies it as a node does that trusts only this root. A rotation
// does not show whether that works: until it ends, nodes also accept certificates through the cross-signed root.
func tryRoot(ca *CA) error {
	if usage := ca.cert.KeyUsage; usage != 0 && usage&x509.KeyUsageCertSign == 0 {
		return errors.New("its key usage does not allow it to sign certificates (keyCertSign)")
	}
	for _, role := range []Role{Manager, Worker} {
		_, csrPEM, err := NewRequest()
		if err != nil {
			return err
		}
		certPEM, err := ca.Issue(csrPEM, Identity{NodeID: trialID, ClusterID: trialID, Role: role}, 0)
		if err != nil {
			return err
		}
		chain, err := parseCertificates(certPEM)
		if err != nil {
			return fmt.Errorf("nodes could not read a certificate that it has signed: %w", err)
		}
		for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth} {
			if _, err := verifyChain(chain, ca.root, ca.cfg.Now(), usage); err != nil {
				return fmt.Errorf("nodes would refuse a certificate that it has signed: %w", err)
			}
		}
	}
	return nil
}
