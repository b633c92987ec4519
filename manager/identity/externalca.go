package identity

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

const (
	externalTimeout = 5 * time.Second
	// maxExternalBytes bounds an external CA's response, as in Docker Swarm.
	maxExternalBytes = 256 << 10
	// maxBackdate is how long before now an external CA's certificate may begin: an hour, plus an hour for clocks that
	// differ. The age of a certificate tells managers whether its node was promoted since, and tells a node when to
	// renew.
	maxBackdate = 2 * time.Hour
	// crossSignProfile is the profile with which an external CA is asked to sign a CA certificate, as in Docker Swarm.
	crossSignProfile = "CA"
	// hintProfile ends errors that a missing or wrong crossSignProfile causes.
	hintProfile = `; CFSSL needs a signing profile "` + crossSignProfile + `" as in examples/external-ca/config.json`
	// hintURL ends errors about a response that is not from CFSSL's signing endpoint.
	hintURL = "; check the URL, which usually ends in /api/v1/cfssl/sign"
)

// These are the refusals of an external CA whose hint depends on the request.
var (
	errClientRefused = errors.New("the CA does not accept this manager's certificate")
	errSignRefused   = errors.New("the CA refused to sign")
)

// These types are the JSON of CFSSL's signing endpoint, the only supported protocol of external CAs. Docker Swarm sends
// the same requests.
type (
	cfsslRequest struct {
		Hosts      []string         `json:"hosts"`
		Request    string           `json:"certificate_request"`
		Subject    cfsslSubject     `json:"subject"`
		Profile    string           `json:"profile"`
		Extensions []cfsslExtension `json:"extensions,omitempty"`
	}
	cfsslSubject struct {
		CN    string      `json:"CN"`
		Names []cfsslName `json:"names"`
	}
	cfsslName struct {
		O  string `json:"O,omitempty"`
		OU string `json:"OU,omitempty"`
	}
	cfsslExtension struct {
		ID       string `json:"id"`
		Critical bool   `json:"critical"`
		Value    string `json:"value"` // hex
	}
	cfsslResponse struct {
		Success bool `json:"success"`
		Result  struct {
			Certificate string `json:"certificate"`
		} `json:"result"`
		Errors []struct {
			Code    int    `json:"code"`
			Message string `json:"message"`
		} `json:"errors"`
	}
)

// CheckExternalCAs returns Docker's error if an external CA has another protocol than CFSSL.
func CheckExternalCAs(all []*swarm.ExternalCA) error {
	for _, e := range all {
		switch {
		case e == nil:
			return badRequest("invalid protocol: %q: an entry of ExternalCAs is null; remove it", "")
		case !strings.EqualFold(string(e.Protocol), string(swarm.ExternalCAProtocolCFSSL)):
			return badRequest("invalid protocol: %q", e.Protocol)
		}
	}
	return nil
}

// externalURLs returns the URLs at which certificates of root are signed. An external CA without a certificate signs
// for the current root.
func externalURLs(all []*swarm.ExternalCA, current, root []byte) (urls []string) {
	root = normalisePEM(root)
	for _, e := range all {
		of := current
		if e.CACert != "" {
			of = []byte(e.CACert)
		}
		isCFSSL := strings.EqualFold(string(e.Protocol), string(swarm.ExternalCAProtocolCFSSL))
		if isCFSSL && bytes.Equal(normalisePEM(of), root) {
			urls = append(urls, e.URL)
		}
	}
	return urls
}

// externalTLS returns the TLS configuration for connections to an external CA. The CA's server certificate must be
// signed by root, the root that it signs for. The CA may require this manager's certificate; a machine on which a
// cluster is being recovered may have none.
func (a *Authority) externalTLS(root *Root) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		RootCAs:    root.pool,
		Time:       a.cfg.Now,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if c := a.cfg.Store.Current(); c != nil {
				return c.tls, nil
			}
			return &tls.Certificate{}, nil
		},
	}
}

// checkExternalCA returns an error unless at least one of the URLs signs a certificate for this manager. The
// certificate is thrown away. Docker Swarm only opens a connection. With TLS 1.3 that also succeeds if the CA refuses
// this manager's certificate, and the rotation that follows never ends.
func (a *Authority) checkExternalCA(
	ctx context.Context, urls []string, rootPEM []byte, which string, expiry time.Duration,
) error {
	root, err := ParseRoot(rootPEM)
	if err != nil {
		return badRequest("%s", err)
	}
	text := "there must be at least one valid, reachable external CA corresponding to the " + which + " CA certificate"
	if len(urls) == 0 {
		if which == "current" {
			return apierror.RootWithoutKey.Mark(badRequest("%s", text))
		}
		return apierror.NewRootWithoutKey.Mark(badRequest("%s", text))
	}
	own, err := a.cfg.Store.required()
	if err != nil {
		return err
	}
	_, csrPEM, err := NewRequest()
	if err != nil {
		return err
	}
	var errs []error
	for _, u := range urls {
		if _, err := a.signExternally(ctx, []string{u}, root, csrPEM, own.Identity, expiry); err != nil {
			a.cfg.Logger.Warn("external CA is unreachable or invalid", "url", u, "err", err,
				"todo", "check that CA against the requirements in docs/certificates.md, External CA")
			errs = append(errs, err)
			continue
		}
		return nil
	}
	return apierror.ExternalCAUnusable.Mark(badRequest("%s: %s", text, errors.Join(errs...)))
}

// signExternally has an external CA sign the key of a request, and checks the certificate. A certificate with another
// node id or role would let in a node that no manager has admitted. expiry is the cluster's NodeCertExpiry.
func (a *Authority) signExternally(
	ctx context.Context, urls []string, root *Root, csrPEM []byte, id Identity, expiry time.Duration,
) ([]byte, error) {
	csr, err := parseRequest(csrPEM)
	if err != nil {
		return nil, err
	}
	unit, err := unitOf(id.Role)
	if err != nil {
		return nil, err
	}
	req := cfsslRequest{
		Hosts:   dnsNames(unit, id),
		Request: string(csrPEM),
		Subject: cfsslSubject{CN: id.NodeID, Names: []cfsslName{{O: id.ClusterID, OU: unit}}},
	}
	chain, err := a.askExternal(ctx, urls, root, req, func(chain []*x509.Certificate) error {
		for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth} {
			switch got, err := verifyChain(chain, root, a.cfg.Now(), usage); {
			case errors.Is(err, ErrOtherCluster):
				return fmt.Errorf("the issued certificate is not signed by the root CA %q, for which this external CA "+
					"is configured; check which certificate and key it signs with", root.certs[0].Subject)
			case err != nil:
				return fmt.Errorf("the issued certificate cannot be used: %w; "+
					"compare the CA's setup with examples/external-ca", err)
			case got != id:
				return fmt.Errorf("the issued certificate is for %s instead of %s"+hintCFSSL,
					got.describe(), id.describe())
			}
		}
		switch leaf := chain[0]; {
		case a.cfg.Now().Sub(leaf.NotBefore) > maxBackdate:
			return fmt.Errorf("the issued certificate is valid from %s, more than two hours ago: "+
				"set \"backdate\" to \"1h\" in CFSSL's configuration", formatTime(leaf.NotBefore))
		case leaf.NotAfter.Sub(a.cfg.Now()) > RemovedFor(expiry):
			return fmt.Errorf("the issued certificate is valid for too long, until %s: "+
				"shorten \"expiry\" in CFSSL's configuration, or allow it with 'miniswarm update --cert-expiry'",
				formatTime(leaf.NotAfter))
		case leaf.IsCA:
			return errors.New("the issued certificate is a CA certificate instead of a node certificate: " +
				"remove \"is_ca\" from CFSSL's default profile")
		case !bytes.Equal(leaf.RawSubjectPublicKeyInfo, csr.RawSubjectPublicKeyInfo):
			return errors.New("the issued certificate is for another key than the one requested" + hintCFSSL)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return encodeCertificates(chain...), nil
}

// crossSignExternally has the external CA of root sign the root certificate of another CA.
func (a *Authority) crossSignExternally(ctx context.Context, urls []string, root *Root, other *CA) ([]byte, error) {
	template := &x509.CertificateRequest{RawSubject: other.cert.RawSubject}
	der, err := x509.CreateCertificateRequest(rand.Reader, template, other.key)
	if err != nil {
		return nil, err
	}
	req := cfsslRequest{
		Request: string(pem.EncodeToMemory(&pem.Block{Type: pemRequest, Bytes: der})),
		Profile: crossSignProfile,
		Subject: cfsslSubject{CN: other.cert.Subject.CommonName},
	}
	for i, unit := range other.cert.Subject.OrganizationalUnit {
		name := cfsslName{OU: unit}
		if i < len(other.cert.Subject.Organization) {
			name.O = other.cert.Subject.Organization[i]
		}
		req.Subject.Names = append(req.Subject.Names, name)
	}
	const basicConstraints = "2.5.29.19"      // says that the certificate is a CA's
	for _, e := range other.cert.Extensions { // CFSSL ignores the extensions in the certificate request itself
		if id := e.Id.String(); id == basicConstraints {
			x := cfsslExtension{ID: id, Critical: e.Critical, Value: hex.EncodeToString(e.Value)}
			req.Extensions = append(req.Extensions, x)
		}
	}
	chain, err := a.askExternal(ctx, urls, root, req, func(chain []*x509.Certificate) error {
		opts := x509.VerifyOptions{
			Roots:       root.pool,
			CurrentTime: a.cfg.Now(),
			KeyUsages:   []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
		}
		signed := chain[0]
		if !signed.IsCA || !bytes.Equal(signed.RawSubject, other.cert.RawSubject) || !certifies(signed, other.key) {
			return errors.New("the issued certificate is not a CA certificate with the requested name and key" +
				hintProfile)
		} else if _, err := signed.Verify(opts); err != nil {
			return fmt.Errorf("the issued certificate of the new root CA cannot be used: %w; "+
				"check the external CA's clock, and that its profile %q signs with the current root",
				err, crossSignProfile)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return encodeCertificates(chain[0]), nil
}

// askExternal sends a request to one URL after the other, until one returns certificates that check accepts. It returns
// at least one certificate.
func (a *Authority) askExternal(
	ctx context.Context, urls []string, root *Root, req cfsslRequest, check func([]*x509.Certificate) error,
) ([]*x509.Certificate, error) {
	body, err := json.Marshal(req)
	if err != nil {
		return nil, err
	}
	client := a.externalClient(root)
	var errs []error
	for _, u := range urls {
		chain, err := askCFSSL(ctx, client, u, body)
		if err == nil {
			err = check(chain)
		}
		switch {
		case err == nil:
			return chain, nil
		case errors.Is(err, errClientRefused) && a.cfg.Store.Current() == nil:
			err = &rewordedError{"the CA requires a client certificate, but a new machine has no certificate yet; " +
				"let the CA accept this machine without one during the recovery", err}
		case errors.Is(err, errSignRefused) && req.Profile != "":
			err = fmt.Errorf("%w"+hintProfile, err)
		case errors.Is(err, errSignRefused):
			err = fmt.Errorf("%w; check the default signing profile in the CFSSL server's configuration: "+
				`it must allow this request, with the usages "server auth" and "client auth"`, err)
		}
		errs = append(errs, fmt.Errorf("external CA %s: %w", u, err))
	}
	return nil, &StatusError{http.StatusServiceUnavailable, errors.Join(errs...).Error()}
}

// externalClient returns an HTTP client for an external CA of root.
func (a *Authority) externalClient(root *Root) *http.Client {
	transport := &http.Transport{TLSClientConfig: a.externalTLS(root), DisableKeepAlives: true}
	return &http.Client{Transport: transport, Timeout: externalTimeout}
}

func askCFSSL(ctx context.Context, client *http.Client, target string, body []byte) ([]*x509.Certificate, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	if req.URL.Scheme != "https" {
		return nil, errors.New("invalid HTTP scheme: the URL must begin with https://")
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, explainExternal(err)
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(io.LimitReader(resp.Body, maxExternalBytes))
	if err != nil {
		return nil, err
	}
	var got cfsslResponse
	switch err := json.Unmarshal(raw, &got); {
	case err == nil && !got.Success && len(got.Errors) > 0: // CFSSL refuses with status 400
		return nil, fmt.Errorf("%w: %s", errSignRefused, got.Errors[0].Message)
	case resp.StatusCode == http.StatusNotFound:
		return nil, fmt.Errorf("the server answered %s"+hintURL, resp.Status)
	case resp.StatusCode != http.StatusOK:
		text := strings.Join(strings.Fields(string(raw)), " ")
		return nil, fmt.Errorf("the server answered %s: %.200s", resp.Status, text)
	case err != nil:
		return nil, fmt.Errorf("the answer is not in CFSSL's JSON format: %w"+hintURL, err)
	case !got.Success:
		return nil, errors.New("the CA refused to sign and gave no reason; see the log of the CFSSL server")
	}
	chain, err := parseCertificates([]byte(got.Result.Certificate))
	if err != nil {
		return nil, fmt.Errorf("the issued certificate is unreadable: %w", err)
	}
	return chain, nil
}

// explainExternal returns an error that says why a request to an external CA failed. It leaves out the URL, which
// callers add.
func explainExternal(err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		if failed.Timeout() {
			return fmt.Errorf("no answer within %s; check that the CA runs and that the managers can reach it",
				externalTimeout)
		}
		err = failed.Err
	}
	var unknownCA x509.UnknownAuthorityError
	alert, isAlert := alertOf(err)
	switch {
	case errors.As(err, &unknownCA):
		return fmt.Errorf("the CA's HTTPS certificate must be signed by the same root CA as the node certificates "+
			"that it issues: %w", err)
	case isAlert && slices.Contains(certificateAlerts, alert):
		return fmt.Errorf("%w (%w); make the CA trust clients of the root certificate that 'miniswarm ca' prints",
			errClientRefused, err)
	case isAlert: // with TLS 1.2, a missing client certificate is only a "handshake failure"
		return fmt.Errorf("the CA refused the TLS handshake (%w); "+
			"check which TLS versions, ciphers and client certificates it requires", err)
	}
	return err
}

// Probe tells whether an external CA responds.
type Probe struct {
	URL string
	// Err is nil if the external CA responds.
	Err error
}

// ProbeExternal checks whether the external CAs that currently sign for c answer this manager. It asks all at once and
// takes at most 5 s. Nothing is signed, so an external CA that responds may still refuse to sign. [Authority.Configure]
// finds that out with a trial.
func (a *Authority) ProbeExternal(ctx context.Context, c *cluster.Cluster) []Probe {
	rootPEM, _, _ := signingRoot(c)
	urls := SigningURLs(c)
	if len(urls) == 0 {
		return nil
	}
	all := make([]Probe, len(urls))
	root, err := ParseRoot(rootPEM)
	var probes sync.WaitGroup
	for i, u := range urls {
		all[i] = Probe{URL: u, Err: err}
		if err == nil {
			probes.Go(func() { all[i].Err = a.probe(ctx, root, u) })
		}
	}
	probes.Wait()
	return all
}

// probe sends a request that has no effect. Any response of the external CA counts, also one that refuses the method.
func (a *Authority) probe(ctx context.Context, root *Root, target string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, target, nil)
	if err != nil {
		return err
	}
	client := a.externalClient(root)
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	resp, err := client.Do(req)
	if err != nil {
		return explainExternal(err)
	}
	resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return fmt.Errorf("the server answered %s", resp.Status) // a proxy responds for an external CA that is down
	}
	return nil
}
