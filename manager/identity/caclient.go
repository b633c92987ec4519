package identity

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// ClientConfig configures a Client. The zero value is ready for production.
type ClientConfig struct {
	Now         func() time.Time                                                  // nil: time.Now
	Dial        func(ctx context.Context, network, addr string) (net.Conn, error) // nil: net.Dialer
	DialTimeout time.Duration                                                     // for TCP and for TLS each; 0: 5 s
	Timeout     time.Duration                                                     // for a whole request; 0: 15 s
}

// Client requests certificates from managers. It writes nothing to disk. Its errors name the manager's address. They
// match [ErrUnreachable], [ErrNotManager], [ErrOtherCluster] or [ErrInvalidToken], or are a [*ClockError] or another
// [*StatusError], depending on what a person has to do.
type Client struct{ cfg ClientConfig }

// NewClient returns a client. It keeps no connections open.
func NewClient(cfg ClientConfig) *Client {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Dial == nil {
		cfg.Dial = new(net.Dialer).DialContext
	}
	if cfg.DialTimeout <= 0 {
		cfg.DialTimeout = 5 * time.Second
	}
	if cfg.Timeout <= 0 {
		cfg.Timeout = 15 * time.Second
	}
	return &Client{cfg}
}

// FetchRoot downloads the root certificate from the manager at addr (host:port) and compares it with the digest in
// token. Nothing else from this connection is trusted.
func (c *Client) FetchRoot(ctx context.Context, addr string, token Token) (*Root, error) {
	root, err := c.fetchRoot(ctx, addr, token)
	if err != nil {
		return nil, fmt.Errorf("download root CA certificate from %s: %w", addr, err)
	}
	return root, nil
}

func (c *Client) fetchRoot(ctx context.Context, addr string, token Token) (*Root, error) {
	reply, err := c.exchange(ctx, addr, c.anonymousTLS(), http.MethodGet, RootPath, nil)
	if err != nil {
		return nil, err
	}
	root, err := ParseRoot(reply.body)
	if err != nil {
		return nil, fmt.Errorf("%w: the response to GET %s is not a certificate"+hintAddress, ErrNotManager, RootPath)
	}
	if !token.matchesRoot(root.pem) {
		return nil, fmt.Errorf("%w: the manager's root CA has digest %s, but the join token is for %s; "+
			"use a token from this manager's cluster, or the address of a manager of the token's cluster",
			ErrOtherCluster, root.Digest(), token.RootDigest())
	}
	return root, nil
}

// RequestCertificate asks the manager at addr to admit a new node with token, and to issue a certificate for the key of
// csrPEM. The manager must have a certificate of root. The returned certificate was checked. The request may be
// repeated: the node keeps its id (see [NodeIDFor]).
func (c *Client) RequestCertificate(ctx context.Context, addr string, root *Root, token Token,
	availability swarm.NodeAvailability, csrPEM []byte,
) (IssueResponse, error) {
	var server Identity
	conf := c.anonymousTLS()
	conf.VerifyConnection = func(cs tls.ConnectionState) (err error) {
		server, err = verifyChain(cs.PeerCertificates, root, c.cfg.Now(), x509.ExtKeyUsageServerAuth)
		if errors.Is(err, ErrOtherCluster) { // the token is right: the server has just shown its root
			err = &rewordedError{"it is not signed by the root CA that the server itself sent", err}
		}
		if err != nil {
			return fmt.Errorf("the server's certificate cannot be used: %w; "+
				"run 'miniswarm doctor' on the machine at %s", err, addr)
		}
		if server.Role != Manager {
			return fmt.Errorf("%w: the server is node %s, a %s; use the address of a manager",
				ErrNotManager, server.NodeID, server.Role)
		}
		return nil
	}
	req := IssueRequest{CSR: string(csrPEM), Token: token.String(), Availability: availability}
	resp, err := c.issue(ctx, addr, conf, req, root, &server)
	if err != nil {
		return IssueResponse{}, fmt.Errorf("request certificate from %s: %w", addr, err)
	}
	return resp, nil
}

// RenewCertificate asks the manager at addr for a new certificate for the node in store, with the key of csrPEM. The
// new certificate may have another role. The current certificate need not be valid now: see [RenewProtocol].
func (c *Client) RenewCertificate(
	ctx context.Context, addr string, store *Store, csrPEM []byte,
) (IssueResponse, error) {
	own, err := store.required()
	if err != nil {
		return IssueResponse{}, fmt.Errorf("request new certificate from %s: %w", addr, err)
	}
	req := IssueRequest{CSR: string(csrPEM), NodeID: own.Identity.NodeID}
	resp, err := c.issue(ctx, addr, ClientTLS(store, Manager, "", RenewProtocol, "http/1.1"), req, own.Root, &own.Identity)
	if err == nil && resp.NodeID != own.Identity.NodeID {
		err = fmt.Errorf("the issued certificate is for node %s instead of node %s"+hintIssuer,
			resp.NodeID, own.Identity.NodeID)
	}
	if err != nil {
		return IssueResponse{}, fmt.Errorf("request new certificate from %s: %w", addr, err)
	}
	return resp, nil
}

// ForwardIssue passes a request from a follower to the leader at addr. leaderID may be empty; otherwise the leader must
// have this node id. store has the follower's own credentials, and the other arguments are those of [Issuer.Issue]. A
// refusal is returned as the leader's [*StatusError].
func (c *Client) ForwardIssue(ctx context.Context, addr, leaderID string, store *Store,
	req IssueRequest, peer *Identity, from string,
) (IssueResponse, error) {
	req.Forwarded = &Forwarded{Peer: peer, Addr: from}
	reply, err := c.post(ctx, addr, ClientTLS(store, Manager, leaderID, "http/1.1"), req)
	var resp IssueResponse
	if err == nil {
		resp, err = decodeIssued(reply)
	}
	if refusal, ok := errors.AsType[*StatusError](err); ok {
		return IssueResponse{}, refusal // without a prefix: the text is the same from every manager
	}
	if err != nil {
		return IssueResponse{}, fmt.Errorf("forward certificate request to leader %s: %w", addr, explainForward(err))
	}
	return resp, nil
}

// explainForward rewords a follower's failure to reach the leader. It is read on the node that asked the follower,
// where "this node" and advice about the address would mislead.
func explainForward(err error) error {
	const advice = "; run 'miniswarm doctor' on the manager that was asked"
	switch clock, isClock := errors.AsType[*ClockError](err); {
	case isClock && clock.own:
		return &rewordedError{"by the leader's clock, the certificate of the manager that was asked " +
			"is expired or not valid yet" + advice, err}
	case isClock:
		return &rewordedError{"by the clock of the manager that was asked, the leader's certificate " +
			"is expired or not valid yet" + advice, err}
	case errors.Is(err, ErrOtherCluster):
		return &rewordedError{"the leader and the manager that was asked do not trust the same root CA" + advice, err}
	case errors.Is(err, ErrUnreachable):
		return &rewordedError{"the leader does not answer; try again, " +
			"and if this persists, run 'miniswarm doctor' on a manager", err}
	}
	return err
}

// issue sends req and checks the returned certificate. The certificate must name issuer's cluster. issuer is a pointer
// because a new node learns the cluster only during the handshake.
func (c *Client) issue(ctx context.Context, addr string, conf *tls.Config,
	req IssueRequest, root *Root, issuer *Identity,
) (IssueResponse, error) {
	reply, err := c.post(ctx, addr, conf, req)
	if err != nil {
		return IssueResponse{}, err
	}
	resp, err := decodeIssued(reply)
	if err != nil {
		return IssueResponse{}, err
	}
	chain, err := parseCertificates([]byte(resp.Certificate))
	if err != nil {
		return IssueResponse{}, fmt.Errorf("the issued certificate cannot be used: %w"+hintBadIssue, err)
	}
	id, err := verifyChain(chain, root, c.cfg.Now(), x509.ExtKeyUsageClientAuth)
	if clock, ok := errors.AsType[*ClockError](err); ok {
		clock.Addr, clock.Remote = addr, reply.date
		return IssueResponse{}, fmt.Errorf("the issued certificate cannot be used: %w", err)
	}
	if err != nil {
		return IssueResponse{}, fmt.Errorf("the issued certificate cannot be used: %w"+hintBadIssue, err)
	}
	if want := (Identity{resp.NodeID, issuer.ClusterID, resp.Role}); id != want {
		return IssueResponse{}, fmt.Errorf(
			"the issued certificate is for %s instead of %s"+hintIssuer, id.describe(), want.describe())
	}
	csr, err := parseRequest([]byte(req.CSR))
	if err != nil {
		return IssueResponse{}, err
	}
	if key, ok := csr.PublicKey.(*ecdsa.PublicKey); !ok || !key.Equal(chain[0].PublicKey) {
		return IssueResponse{}, errors.New("the issued certificate is for another key than the one requested" +
			hintIssuer)
	}
	return resp, nil
}

func (c *Client) post(ctx context.Context, addr string, conf *tls.Config, req IssueRequest) (response, error) {
	body, err := json.Marshal(req)
	if err != nil {
		return response{}, err
	}
	return c.exchange(ctx, addr, conf, http.MethodPost, IssuePath, body)
}

func decodeIssued(r response) (IssueResponse, error) {
	var resp IssueResponse
	if err := json.Unmarshal(r.body, &resp); err != nil || resp.Certificate == "" {
		return IssueResponse{}, fmt.Errorf("%w: the response to POST %s has no certificate"+hintAddress,
			ErrNotManager, IssuePath)
	}
	return resp, nil
}

// anonymousTLS returns the configuration for peers that are not verified, or are verified later.
func (c *Client) anonymousTLS() *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		NextProtos:         []string{"http/1.1"},
		Time:               c.cfg.Now,
		InsecureSkipVerify: true, // callers compare the root's digest or set VerifyConnection
	}
}

// response is a manager's response with status 200.
type response struct {
	body []byte
	date time.Time // the manager's clock; zero if the response has no date
}

// exchange sends one request over a new connection. It returns the response, or an error that explains what to do.
func (c *Client) exchange(
	ctx context.Context, addr string, conf *tls.Config, method, path string, body []byte,
) (response, error) {
	limited, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	got, err := c.roundTrip(limited, addr, conf, method, path, body)
	switch {
	case err == nil:
		return got, nil
	case ctx.Err() != nil: // the caller cancelled the request, which caused err
		if _, ok := errors.AsType[*handshakeError](err); ok && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			const text = "the server accepted the connection but did not answer the TLS handshake in time"
			return response{}, &rewordedError{text + hintNoHandshake, context.Cause(ctx)}
		}
		return response{}, context.Cause(ctx)
	}
	return response{}, c.explain(ctx, err, addr, conf)
}

func (c *Client) roundTrip(
	ctx context.Context, addr string, conf *tls.Config, method, path string, body []byte,
) (response, error) {
	conn, err := c.connect(ctx, addr, conf)
	if err != nil {
		return response{}, err
	}
	defer conn.Close()
	transport := &http.Transport{
		DialTLSContext:    func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		DisableKeepAlives: true,
	}
	req, err := http.NewRequestWithContext(ctx, method, "https://"+addr+path, bytes.NewReader(body))
	if err != nil {
		return response{}, err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return response{}, &exchangeError{err}
	}
	defer resp.Body.Close()
	const maxResponseBytes = 1 << 20
	got := response{}
	got.body, err = io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	if err != nil {
		return response{}, &exchangeError{err}
	}
	if got.date, err = http.ParseTime(resp.Header.Get("Date")); err != nil {
		got.date = time.Time{}
	}
	if resp.StatusCode == http.StatusOK {
		return got, nil
	}
	m := apierror.Read(resp.StatusCode, got.body, "")
	if m.Message == "" {
		return response{}, fmt.Errorf("%w: the response to %s is %s"+hintAddress, ErrNotManager, path, resp.Status)
	}
	return response{}, &StatusError{resp.StatusCode, m.Message}
}

func (c *Client) connect(ctx context.Context, addr string, conf *tls.Config) (*tls.Conn, error) {
	dialing, cancel := context.WithTimeout(ctx, c.cfg.DialTimeout)
	defer cancel()
	raw, err := c.cfg.Dial(dialing, "tcp", addr)
	if err != nil {
		return nil, &dialError{err}
	}
	shaking, cancel := context.WithTimeout(ctx, c.cfg.DialTimeout)
	defer cancel()
	conn := tls.Client(raw, conf)
	if err := conn.HandshakeContext(shaking); err != nil {
		_ = raw.Close() // the error of the handshake is more useful
		return nil, &handshakeError{err}
	}
	return conn, nil
}
