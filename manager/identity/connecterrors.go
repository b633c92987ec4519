package identity

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"syscall"
	"time"
)

// These errors tell at which step a request failed. Client.explain turns them into an error that a person can act on.
type (
	dialError      struct{ error } // the TCP connection failed
	handshakeError struct{ error } // the TLS handshake failed
	exchangeError  struct{ error } // the connection was lost after the handshake
)

func (e *dialError) Unwrap() error      { return e.error }
func (e *handshakeError) Unwrap() error { return e.error }
func (e *exchangeError) Unwrap() error  { return e.error }

// TLS alerts with which a server refuses a client's certificate (RFC 8446, 6.2).
const (
	alertBadCertificate     tls.AlertError = 42
	alertCertificateUnknown tls.AlertError = 46
	alertCertificateExpired tls.AlertError = 45
	alertUnknownCA          tls.AlertError = 48
	alertInternalError      tls.AlertError = 80
)

// certificateAlerts are all alerts that blame the client's certificate. Besides those above, they say that it is
// unsupported (43), revoked (44), denied access (49), badly signed (51) or missing (116).
var certificateAlerts = []tls.AlertError{
	alertBadCertificate, alertCertificateUnknown, alertCertificateExpired, alertUnknownCA, 43, 44, 49, 51, 116,
}

// explain returns an error that says what to do. It may ask the peer for its clock.
func (c *Client) explain(ctx context.Context, err error, addr string, conf *tls.Config) error {
	if clock, ok := errors.AsType[*ClockError](err); ok {
		clock.Addr, clock.Remote = addr, c.clockOf(ctx, addr)
		clock.whose = cmp.Or(clock.whose, "the manager's certificate")
		return clock
	}
	if e, ok := errors.AsType[*dialError](err); ok {
		return c.explainDial(e.error)
	}
	if e, ok := errors.AsType[*handshakeError](err); ok {
		return c.explainHandshake(e.error)
	}
	if e, ok := errors.AsType[*exchangeError](err); ok {
		return c.explainExchange(ctx, e.error, addr, conf)
	}
	return err
}

func (c *Client) explainDial(err error) error {
	var dns *net.DNSError
	switch {
	case errors.As(err, &dns):
		return fmt.Errorf("%w: host name %q cannot be resolved (%w); check the name, or use the IP address",
			ErrUnreachable, dns.Name, &rewordedError{dns.Err, err})
	case errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("%w: connection refused: nothing listens there; "+
			"check the address and port and that the manager is running", ErrUnreachable)
	case errors.Is(err, syscall.EHOSTUNREACH): // nobody responded for the address on the local network
		return fmt.Errorf("%w: no answer (no route to host); check the address, and that no firewall drops the port",
			ErrUnreachable)
	case isTimeout(err):
		return fmt.Errorf("%w: no answer within %s; check the address, and that no firewall drops the port",
			ErrUnreachable, c.cfg.DialTimeout)
	}
	return fmt.Errorf("%w: %w", ErrUnreachable, err)
}

func (c *Client) explainHandshake(err error) error {
	var plain tls.RecordHeaderError
	alert, isAlert := alertOf(err)
	switch {
	case errors.As(err, &plain):
		return fmt.Errorf("%w: it does not speak TLS; check the port (a manager's is 2377 unless it was changed)",
			ErrNotManager)
	case isTimeout(err):
		return fmt.Errorf("%w: the server accepted the connection but did not answer the TLS handshake within %s"+
			hintNoHandshake, ErrUnreachable, c.cfg.DialTimeout)
	case isAlert && alert == alertInternalError:
		return fmt.Errorf("%w: %w; try again once it has started",
			ErrUnreachable, &rewordedError{"it has no certificate of its own yet", err})
	case isAlert:
		return fmt.Errorf("%w: the TLS handshake was refused: %w"+hintAddress, ErrNotManager, err)
	case isClosed(err):
		return fmt.Errorf("%w: the server closed the connection during the TLS handshake; "+
			"the manager is just starting, or another program listens there; check the port and try again",
			ErrUnreachable)
	}
	return err // this side refused the peer's certificate
}

// explainExchange handles connections that broke after this side finished the handshake. With TLS 1.3, a server refuses
// a client's certificate only then. The client sees an alert or, if the reset arrives before the alert, a lost
// connection.
func (c *Client) explainExchange(ctx context.Context, err error, addr string, conf *tls.Config) error {
	alert, isAlert := alertOf(err)
	maybeExpired := isAlert && alert == alertCertificateExpired || !isAlert && isClosed(err)
	if own := clientCertificate(conf); own != nil && maybeExpired {
		theirs := c.clockOf(ctx, addr)
		if !theirs.IsZero() && (theirs.Before(own.Leaf.NotBefore) || theirs.After(own.Leaf.NotAfter)) || isAlert {
			return &ClockError{
				Addr:      addr,
				Local:     c.cfg.Now(),
				Remote:    theirs,
				NotBefore: own.Leaf.NotBefore,
				NotAfter:  own.Leaf.NotAfter,
				own:       true,
			}
		}
	}
	switch {
	case isAlert && (alert == alertBadCertificate || alert == alertUnknownCA || alert == alertCertificateUnknown):
		return fmt.Errorf("%w: the manager does not accept this node's certificate (%w); probably another "+
			"cluster now has that address, or this node was removed before a rotation of the root CA",
			ErrOtherCluster, err)
	case isTimeout(err):
		return fmt.Errorf("%w: no answer to the request within %s; "+
			"if this persists, run 'miniswarm doctor' on that manager", ErrUnreachable, c.cfg.Timeout)
	}
	return fmt.Errorf("%w: %w", ErrUnreachable, err)
}

// clientCertificate returns the certificate that conf shows to servers, or nil for an anonymous connection.
func clientCertificate(conf *tls.Config) *tls.Certificate {
	if conf.GetClientCertificate == nil {
		return nil
	}
	cert, err := conf.GetClientCertificate(nil)
	if err != nil {
		return nil
	}
	return cert
}

// clockOf returns the peer's time, or zero if the peer does not respond. The connection needs no valid certificate on
// either side, so the time may be forged. It is only used in the text of an error.
func (c *Client) clockOf(ctx context.Context, addr string) time.Time {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.DialTimeout)
	defer cancel()
	got, err := c.roundTrip(ctx, addr, c.anonymousTLS(), http.MethodGet, RootPath, nil)
	if err != nil {
		return time.Time{}
	}
	return got.date
}

// alertOf returns the TLS alert that the peer sent. crypto/tls returns a net.OpError around an unexported type, which
// can only be recognised by its text. tls.AlertError has the same texts.
func alertOf(err error) (tls.AlertError, bool) {
	var op *net.OpError
	if !errors.As(err, &op) || op.Op != "remote error" {
		return 0, false
	}
	for n := range 256 {
		if a := tls.AlertError(n); a.Error() == op.Err.Error() {
			return a, true
		}
	}
	return 0, false
}

// Untrusted reports whether the cluster's managers most likely no longer trust this node. errs has an error for each
// manager that was asked. At least one manager must refuse the node's certificate because another root CA issued it, or
// show a certificate of another root itself. All other managers that can be reached must do the same.
//
// A node sees no more than this if it was removed while it was away and the root CA was rotated since. The responses
// may be forged by anybody at the managers' addresses, so the node must not give up anything. A person has to be told.
func Untrusted(errs ...error) bool {
	untrusted := false
	for _, err := range errs {
		var op *net.OpError
		alert, isAlert := alertOf(err)
		switch {
		case errors.Is(err, ErrOtherCluster), isAlert && alert == alertUnknownCA:
			untrusted = true
		case errors.As(err, &op) && op.Op == "dial", isTimeout(err), isClosed(err):
			// The manager cannot be reached, or the connection was lost before the alert arrived.
		default:
			return false
		}
	}
	return untrusted
}

func isTimeout(err error) bool {
	var timeout net.Error
	return errors.Is(err, context.DeadlineExceeded) || errors.As(err, &timeout) && timeout.Timeout()
}

func isClosed(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}
