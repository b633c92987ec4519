// Package checkup turns what a running node and the leader know into findings for 'miniswarm doctor'.
//
// Package doctor checks what can be seen without a daemon. The functions here check the rest: certificates, clocks,
// managers and networking of a node, and on the leader the nodes, managers and services of the cluster. A hint is read
// in an emergency: it is a command, or a few steps in order. Package node/health serves monitoring systems instead.
package checkup

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/health/timedcheck"
	"github.com/miniswarm/miniswarm/manager/identity"
)

const (
	// A difference of clocks is a warning from clockWarning on. From clockFailure on new certificates may not be valid
	// yet. The difference is measured in whole seconds.
	clockWarning, clockFailure = 2 * time.Second, time.Minute
	// rootWarning is how long before its end a root certificate is a warning.
	rootWarning = 60 * 24 * time.Hour
	// overdueShare is the rest of a certificate's life at which its renewal must have failed. Renewal starts at half.
	overdueShare = 0.15
)

// DaemonLog says how to read the log of a node's daemon.
const DaemonLog = "'journalctl -u miniswarm', or /var/log/miniswarm.log without systemd"

// Certificates checks the node's certificate and the root certificate. c is nil on a node that has none.
func Certificates(c *identity.Credentials, now time.Time) []problems.Finding {
	if c == nil {
		return nil
	}
	return slices.Concat(certificate(c, now), rootCertificate(RootExpiry(c.Root.PEM()), now))
}

func certificate(c *identity.Credentials, now time.Time) []problems.Finding {
	const check = "certificate"
	from, until := c.Validity()
	day := until.UTC().Format(time.DateOnly)
	switch left := until.Sub(now); {
	case now.Before(from):
		return []problems.Finding{problems.Fail(check,
			"If this machine's clock is behind, synchronize it with NTP. Otherwise the node renews the certificate "+
				"automatically. If this persists, look for the reason in this node's log ("+DaemonLog+").",
			"this node's certificate is valid only from %s, but this machine's clock says %s",
			from.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))}
	case left <= 0:
		advice := "Make sure that this node reaches a manager; it then renews the certificate automatically. " +
			"If the certificate expired more than a year ago, run 'miniswarm leave --force' here and join again."
		if c.Identity.Role == identity.Manager {
			advice = "This node is a manager, so it renews its expired certificate automatically. If this persists, " +
				"look for the reason in this node's log (" + DaemonLog + ")."
		}
		return []problems.Finding{problems.Fail(check, advice, "this node's certificate expired on %s", day)}
	case left < time.Duration(overdueShare*float64(until.Sub(from))):
		return []problems.Finding{problems.Warn(check,
			"Make sure that this node reaches a manager, then look for the reason in this node's log ("+
				DaemonLog+").",
			"this node's certificate was not renewed and expires on %s, in %s", day, formatRoughDuration(left))}
	}
	return []problems.Finding{problems.Pass(check, "valid until %s", day)}
}

func rootCertificate(expiry, now time.Time) []problems.Finding {
	const check, advice = "root certificate", "Run 'miniswarm ca --rotate' on a manager."
	day := expiry.UTC().Format(time.DateOnly)
	switch left := expiry.Sub(now); {
	case expiry.IsZero():
		return nil
	case left <= 0:
		return []problems.Finding{problems.Fail(check, advice, "the cluster's root certificate expired on %s", day)}
	case left < rootWarning:
		return []problems.Finding{problems.Warn(check, advice, "the cluster's root certificate expires on %s", day)}
	}
	return []problems.Finding{problems.Pass(check, "valid until %s", day)}
}

// RootExpiry returns when the first certificate of a PEM bundle expires, the zero time if the bundle has none.
func RootExpiry(bundle []byte) (first time.Time) {
	for {
		var block *pem.Block
		if block, bundle = pem.Decode(bundle); block == nil {
			return first
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err == nil && (first.IsZero() || cert.NotAfter.Before(first)) {
			first = cert.NotAfter
		}
	}
}

// setClocks is the hint for clocks that differ.
const setClocks = "Synchronize the clocks of both machines with NTP (chrony or systemd-timesyncd)."

// Clock checks for clock skew: how far a machine's clock is ahead of the leader's. whose names the machine in the
// message, as in "this machine's".
func Clock(whose string, ahead time.Duration) problems.Finding {
	const check = "clock"
	direction := "ahead of"
	if ahead < 0 {
		direction = "behind"
	}
	switch d := ahead.Abs().Round(100 * time.Millisecond); {
	case d >= clockFailure:
		return problems.Fail(check, setClocks+" New certificates may be refused until the clocks agree.",
			"%s clock is %s %s the leader's", whose, d, direction)
	case d >= clockWarning:
		return problems.Warn(check, setClocks, "%s clock is %s %s the leader's", whose, d, direction)
	}
	return problems.Pass(check, "within %s of the leader's", clockWarning)
}

// ClockOffset returns the smallest offset of this machine's clock from a remote clock that showed the time theirs
// between sent and received. A slow response is thus not mistaken for a wrong clock.
func ClockOffset(sent, received, theirs time.Time) time.Duration {
	return max(sent.Sub(theirs), min(received.Sub(theirs), 0))
}

// isSlowResponse reports whether err is a timeout after the connection was established.
func isSlowResponse(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return false
	}
	netErr, ok := errors.AsType[net.Error](err)
	return ok && netErr.Timeout()
}

// invalidCertificate reports a manager whose certificate is not valid by this machine's clock. The manager's own clock
// is unknown, because the connection failed.
func invalidCertificate(addr string, e *identity.ClockError) problems.Finding {
	format := func(t time.Time) string { return t.UTC().Format(time.RFC3339) }
	return problems.Fail("clock",
		"If this machine's clock is wrong, synchronize it with NTP (chrony or systemd-timesyncd). "+
			"Otherwise run 'miniswarm doctor' on that manager.",
		"the certificate of manager %s is valid from %s to %s, but this machine's clock says %s",
		addr, format(e.NotBefore), format(e.NotAfter), format(e.Local))
}

// ManagerResponse is the result of probing a manager's cluster port.
type ManagerResponse struct {
	Addr string
	Err  error
	// IsLeader says that the clock of this manager counts. Ahead is how far this machine's clock is ahead of it.
	IsLeader bool
	Ahead    time.Duration
}

// Managers checks whether the other managers respond, and this machine's clock.
func Managers(responses []ManagerResponse, untrustedHint string) (out []problems.Finding) {
	if len(responses) == 0 {
		return nil
	}
	const check = checkManagers
	var reached []string
	var invalid *problems.Finding // for one manager only: the cause is usually the same for all
	for _, a := range responses {
		_, noTime := errors.AsType[*time.ParseError](a.Err)
		switch clockErr, ok := errors.AsType[*identity.ClockError](a.Err); {
		case ok:
			invalid = new(invalidCertificate(a.Addr, clockErr))
		case identity.Untrusted(a.Err):
			out = append(out, problems.Fail(check, untrustedHint,
				"manager %s does not trust this node's certificate: %v", a.Addr, a.Err))
		case noTime:
			out = append(out, problems.Fail(check, "This is a bug in miniswarm, please report it.",
				"cannot read the clock of manager %s: %v", a.Addr, a.Err))
		case isSlowResponse(a.Err):
			out = append(out, timedcheck.TimedOut(check,
				"manager %s accepts connections, but a request to it timed out", a.Addr))
		case a.Err != nil:
			out = append(out, problems.Fail(check,
				fmt.Sprintf("1. "+problems.StartMachine+" 2. Open %s (TCP) between the machines. "+
					"3. If all managers have new addresses, run 'miniswarm rejoin ADDRESS' here with one of them.",
					a.Addr),
				"manager %s is not responding: %v", a.Addr, a.Err))
		default:
			reached = append(reached, a.Addr)
			if a.IsLeader {
				out = append(out, Clock("this machine's", a.Ahead))
			}
		}
	}
	if invalid != nil {
		out = append(out, *invalid)
	}
	slices.Sort(reached)
	switch {
	case len(reached) == 1:
		out = append(out, problems.Pass(check, "manager %s is reachable", reached[0]))
	case len(reached) > 1:
		out = append(out, problems.Pass(check, "managers %s are reachable", strings.Join(reached, ", ")))
	}
	return out
}

// formatRoughDuration returns a duration in days, or to the minute if it is short.
func formatRoughDuration(d time.Duration) string {
	const day = 24 * time.Hour
	if d >= 2*day {
		return humanize.Count(int(d/day), "day")
	}
	return d.Round(time.Minute).String()
}
