package role

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/manager/identity"
)

// Certifier is the manager on this machine, which may issue a certificate for this node.
type Certifier interface {
	Leader() (self bool, nodeID, addr string)
	// RenewHere issues a certificate as the leader does.
	RenewHere(ctx context.Context, csrPEM []byte) (identity.IssueResponse, error)
	// RenewAlone issues a certificate from what this manager has on disk. It is for a cluster that cannot elect a leader
	// because no manager's certificate is valid.
	RenewAlone(csrPEM []byte) (identity.IssueResponse, error)
}

// Renewal contains everything that is needed to get a new certificate for this node.
type Renewal struct {
	Client *identity.Client
	Store  *identity.Store // this node's credentials
	Own    Certifier       // the manager on this machine, nil if there is none
	NodeID string          // this node, which is not asked
	Addr   string          // where other nodes reach this one
	// Managers are the known managers. Leader is the address of the leader of the latest session, "" before the first.
	// Leader may be missing in Managers: this machine's log may be from before a recovery, or before its removal.
	Managers []protocol.ManagerAddr
	Leader   string
	Expired  bool // this node's certificate is expired or not valid yet
}

// Certify gets a certificate for a key: from this machine's manager if it leads, else from any manager that responds.
// A manager with an invalid certificate issues its own if that fails: the other managers' certificates may be invalid
// too, and an external CA refuses such a client.
func (r Renewal) Certify(ctx context.Context, csrPEM []byte) (identity.IssueResponse, error) {
	resp, errs := r.ask(ctx, csrPEM)
	if len(errs) == 0 {
		return resp, nil
	}
	if r.Own == nil || !r.Expired || slices.ContainsFunc(errs, isRefusal) {
		return identity.IssueResponse{}, errors.Join(errs...)
	}
	resp, err := r.Own.RenewAlone(csrPEM)
	if err != nil {
		err = errors.Join(append(errs, err)...)
	}
	return resp, err
}

// ask returns a certificate from the leader, or else at least one error.
func (r Renewal) ask(ctx context.Context, csrPEM []byte) (identity.IssueResponse, []error) {
	if r.Own != nil {
		if self, _, _ := r.Own.Leader(); self {
			resp, err := r.Own.RenewHere(ctx, csrPEM)
			if err != nil {
				return identity.IssueResponse{}, []error{err}
			}
			return resp, nil
		}
	}
	var errs []error
	for _, a := range r.managersToAsk() {
		resp, err := r.Client.RenewCertificate(ctx, a.Addr, r.Store, csrPEM)
		if err == nil {
			return resp, nil
		}
		errs = append(errs, err)
	}
	if len(errs) == 0 {
		errs = append(errs, errors.New("no manager is known that could renew the certificate; "+
			"name one with 'miniswarm rejoin ADDRESS'"))
	}
	return identity.IssueResponse{}, errs
}

func isRefusal(err error) bool {
	response, ok := errors.AsType[*identity.StatusError](err)
	return ok && response.Status < 500
}

// managersToAsk returns the other managers, the leader first: it responds without asking others, and another manager
// may be down. This node's own manager would only name the leader.
func (r Renewal) managersToAsk() []protocol.ManagerAddr {
	isOwn := func(a protocol.ManagerAddr) bool { return a.NodeID == r.NodeID }
	isLeader := func(a protocol.ManagerAddr) bool { return a.Addr == r.Leader }
	all := slices.DeleteFunc(slices.Clone(r.Managers), isOwn)
	if r.Leader != "" && r.Leader != r.Addr && !slices.ContainsFunc(all, isLeader) {
		all = append(all, protocol.ManagerAddr{Addr: r.Leader})
	}
	rank := func(a protocol.ManagerAddr) int {
		if isLeader(a) {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(all, func(a, b protocol.ManagerAddr) int { return cmp.Compare(rank(a), rank(b)) })
	return all
}
