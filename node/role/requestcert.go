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
	// because all certificates have expired.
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
	Expired  bool // this node's certificate has expired
}

// Certify gets a certificate for a key: from this machine's manager if it leads, else from any manager that answers.
// A manager with an expired certificate issues its own if no other manager does: all certificates may have expired.
func (r Renewal) Certify(ctx context.Context, csrPEM []byte) (identity.IssueResponse, error) {
	if r.Own != nil {
		if self, _, _ := r.Own.Leader(); self {
			return r.Own.RenewHere(ctx, csrPEM)
		}
	}
	var errs []error
	refused := false
	for _, a := range r.managersToAsk() {
		resp, err := r.Client.RenewCertificate(ctx, a.Addr, r.Store, csrPEM)
		if err == nil {
			return resp, nil
		}
		errs = append(errs, err)
		if answer, ok := errors.AsType[*identity.StatusError](err); ok && answer.Status < 500 {
			refused = true
		}
	}
	if r.Own == nil || refused || !r.Expired {
		if len(errs) == 0 {
			errs = append(errs, errors.New("no manager is known that could renew the certificate; "+
				"name one with 'miniswarm rejoin ADDRESS'"))
		}
		return identity.IssueResponse{}, errors.Join(errs...)
	}
	resp, err := r.Own.RenewAlone(csrPEM)
	if err != nil {
		err = errors.Join(append(errs, err)...)
	}
	return resp, err
}

// managersToAsk returns the other managers, the leader first: it answers without asking others, and another manager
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
