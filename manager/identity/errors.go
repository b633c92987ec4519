package identity

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"time"
)

// StatusError is an error response of a manager: the HTTP status and the text of the {"message": ...} body. The
// [Client] returns the same value that the server's [Issuer] returned, so errors.Is works across the network.
type StatusError struct {
	Status  int    // HTTP status code
	Message string // what the user reads
}

func (e *StatusError) Error() string { return e.Message }

// Is matches another StatusError with equal status and message.
func (e *StatusError) Is(target error) bool {
	t, ok := target.(*StatusError)
	return ok && *t == *e
}

// StatusCode returns the HTTP status. The server also uses this method of errors from other packages.
func (e *StatusError) StatusCode() int { return e.Status }

// Refusals with Docker Swarm's texts (swarm-semantics.md, 8.1 and 8.3). Nodes of all versions compare these texts.
var (
	// ErrInvalidToken is returned for a well-formed token that is not a current token of the cluster.
	ErrInvalidToken error = &StatusError{http.StatusBadRequest, "A valid join token is necessary to join this cluster"}
	// ErrRemoved is returned for every request of a node that was removed from the cluster.
	ErrRemoved error = &StatusError{http.StatusForbidden, "Permission denied: node ID was removed from swarm"}
)

var (
	// ErrExpired means that the node's certificate has expired. Other nodes accept it only to renew it. In Docker
	// Swarm, such a node has to leave and join again.
	ErrExpired = errors.New("this node's certificate has expired")
	// ErrNotJoined means that the node has no certificate: it is not part of a cluster, or has lost the files.
	ErrNotJoined = errors.New("this node has no certificate")
	// ErrClockBehind means that the node's certificate is not valid yet, according to the machine's clock.
	ErrClockBehind = errors.New("correct the clock, for example with NTP")
	// ErrUnreachable means that no manager responded at the address. A later attempt may succeed.
	ErrUnreachable = errors.New("manager is unreachable")
	// ErrNotManager means that something other than a miniswarm manager responds at the address.
	ErrNotManager = errors.New("the server is not a miniswarm manager")
	// ErrOtherCluster means that the manager at the address belongs to another cluster than the token or certificate.
	ErrOtherCluster = errors.New("wrong cluster")
)

// rewordedError hides the text of a cause that would tell a person nothing new. errors.Is and errors.As still find it.
type rewordedError struct {
	text  string
	cause error
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.cause }

// storedRootError explains why the root CA in the cluster object cannot be loaded. It was checked before it was stored.
func storedRootError(err error) error {
	if errors.Is(err, errKeyMismatch) { // Docker's words would blame a key that the user supplied
		err = &rewordedError{"its key does not belong to its certificate", err}
	}
	return fmt.Errorf("the root CA that the managers store is damaged: %w"+hintBug+
		". To repair the cluster, restore an earlier backup (see docs/recovery.md)", err)
}

// ClockError means that a certificate is not valid according to the clock of this machine or of the peer. Usually the
// clocks differ. If both refuse it, the certificate itself is at fault.
type ClockError struct {
	Addr                string    // the peer
	Local               time.Time // this machine's clock
	Remote              time.Time // the peer's clock; zero if unknown
	NotBefore, NotAfter time.Time // validity of the certificate that was refused

	own   bool   // the certificate is this node's, not one that the peer sent
	whose string // names the certificate; empty if the caller's text does
}

func (e *ClockError) Error() string {
	from, to, local := formatTime(e.NotBefore), formatTime(e.NotAfter), formatTime(e.Local)
	early, late := e.Local.Before(e.NotBefore), e.Local.After(e.NotAfter)
	whose, where := cmp.Or(e.whose, "the certificate"), "the manager at "+e.Addr
	if e.own {
		whose, where = "this node's certificate", "this node"
	}
	switch known := !e.Remote.IsZero(); {
	case !known && (early || late):
		return fmt.Sprintf("%s is valid from %s to %s, but this machine's clock says %s; if that is wrong, "+
			"correct it, for example with NTP; otherwise check the other machine's clock and certificate",
			whose, from, to, local)
	case !known:
		return fmt.Sprintf("the manager at %s refuses %s as expired or not valid yet, but this machine's clock (%s) "+
			"is within its validity (%s to %s); set the clocks of both machines with NTP",
			e.Addr, whose, local, from, to)
	case late && e.Remote.After(e.NotAfter):
		return fmt.Sprintf("%s expired at %s, by the clocks of both machines; run 'miniswarm doctor' on %s",
			whose, to, where)
	case early && e.Remote.Before(e.NotBefore):
		return fmt.Sprintf("%s is valid only from %s, which is in the future by the clocks of both machines "+
			"(%s here); set both clocks with NTP; if they are right and this lasts, run 'miniswarm doctor' on %s",
			whose, from, local, where)
	case !early && !late && !e.Remote.Before(e.NotBefore) && !e.Remote.After(e.NotAfter):
		return fmt.Sprintf("%s was refused as expired or not valid yet, but is valid by the clocks of both "+
			"machines now; if the next attempt fails too, run 'miniswarm doctor' on the manager at %s", whose, e.Addr)
	case e.Remote.Sub(e.Local).Abs() < 2*time.Second:
		return fmt.Sprintf("the validity of %s (%s to %s) begins or ends at this very moment; "+
			"try again in a few seconds", whose, from, to)
	}
	return fmt.Sprintf("clocks disagree: %s is valid from %s to %s, this machine's clock says %s, "+
		"the clock of %s says %s (%s); set the clocks of both machines with NTP",
		whose, from, to, local, e.Addr, formatTime(e.Remote), clockDifference(e.Local, e.Remote))
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// clockDifference says how far remote is ahead of or behind local.
func clockDifference(local, remote time.Time) string {
	d, way := remote.Sub(local), "ahead"
	if d < 0 {
		d, way = -d, "behind"
	}
	if d < 48*time.Hour {
		return d.Round(time.Second).String() + " " + way
	}
	return fmt.Sprintf("%d days %s", int((d.Hours()+12)/24), way)
}

// These texts end errors that have the same hint.
const (
	hintAddress = "; check the address and the port"
	hintBug     = "; this is a bug in miniswarm, please report it"
	hintIssuer  = ", so it was discarded" + hintBug
	hintToken   = "; copy the whole token from 'miniswarm token worker' (or 'token manager') on a manager"
	hintCFSSL   = "; the CA must keep the subject and the key of the request: check its configuration"
	hintRestore = ". Restore the certificates directory from a copy. If you have none: " +
		"on the only manager, see docs/recovery.md; " +
		"on any other node, leave the cluster and join again ('miniswarm leave --force')"
	hintBadIssue = "; the address is right, but the manager sent a bad certificate: try again, " +
		"and if this repeats, run 'miniswarm doctor' on that manager"
	hintNoHandshake = "; the manager is overloaded, or another program listens there; check the port and try again"
)
