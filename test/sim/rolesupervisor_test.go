package sim

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/role"
)

// newRenewer returns the renewer, which requests a new certificate when the role of the node changes.
func (p *process) newRenewer(log *slog.Logger) (*identity.Renewer, error) {
	return identity.NewRenewer(identity.RenewerConfig{Store: p.h.creds, Now: p.h.now, Logger: log, Request: p.certify,
		Renewed: func(before, after identity.Identity) {
			if before.Role != after.Role {
				p.h.w.trace("%s has the certificate of a %s", p.h, after.Role)
			}
			p.roles.Renewed(before, after)
		}})
}

func (p *process) learnNode(n *cluster.Node) { p.roles.Learn(n.Role) }

// certify has a key certified by this manager, if it leads, or by another manager.
func (p *process) certify(ctx context.Context, csrPEM []byte) (identity.IssueResponse, error) {
	h := p.h
	r := role.Renewal{Client: identity.NewClient(identity.ClientConfig{Now: h.now, Dial: h.dial,
		DialTimeout: 2 * time.Second}), Store: h.creds,
		NodeID: h.id(), Addr: address(h.i), Managers: h.otherManagers(), Leader: p.agent.Leader(),
		Expired: h.creds.Current().CheckTime(h.now()) != nil}
	if g := h.managerProcess(); g != nil {
		r.Own = g.manager
	}
	return r.Certify(ctx, csrPEM)
}

// pause leaves time between the steps of a promotion, so that faults can occur there.
func (p *process) pause() error { return pause(p.ctx, 20*time.Millisecond) }

// Role returns the role in the certificate.
func (p *process) Role() identity.Role { return p.h.role() }

// RenewNow requests a new certificate.
func (p *process) RenewNow() { p.renewer.RenewNow() }

// Join asks the leader to add this node to the raft group.
func (p *process) Join(ctx context.Context) (*protocol.JoinResponse, error) {
	h := p.h
	client := &http.Client{Transport: &http.Transport{DialContext: h.dial,
		TLSClientConfig: identity.ClientTLS(h.creds, identity.Manager, "", "http/1.1"), DisableKeepAlives: true}}
	req := protocol.JoinRequest{Addr: address(h.i), Fresh: true, FeatureLevel: cluster.CurrentFeatureLevel}
	answer, err := role.Join(ctx, client, h.otherManagers, req)
	if err != nil {
		if ctx.Err() == nil {
			h.w.trace("%s cannot become a manager yet: %v", h, err)
		}
		return nil, err
	}
	return answer, p.pause()
}

// Forget deletes the replica.
func (p *process) Forget() error {
	p.h.removeReplica()
	return p.pause()
}

// Note stores the raft id on disk.
func (p *process) Note(answer *protocol.JoinResponse) error {
	p.h.raftID.Store(answer.RaftID)
	p.h.w.syncCuts()
	return p.pause()
}

// Open opens the replica of a new member.
func (p *process) Open(answer *protocol.JoinResponse) (*managerProcess, error) {
	g, err := p.open(answer.Members)
	if err != nil {
		p.h.w.trace("%s cannot become a manager yet: %v", p.h, err)
	}
	return g, err
}

// Removed is called when the raft group has removed this member.
func (p *process) Removed(*managerProcess) { p.h.w.trace("%s was removed from the raft group", p.h) }

// Retire removes the raft id and the replica.
func (p *process) Retire() error {
	p.h.forgetManager()
	return nil
}
