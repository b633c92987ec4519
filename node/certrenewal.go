package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/agent"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/role"
)

// This file keeps a node's TLS certificate valid while the node is a member of a cluster, and follows rotations of the
// root CA, of which the leader informs it. After each change, Redescribe sends the leader the node's new TLS state.

// prepareRenewer creates the renewer of this node's certificate. It also runs when the role or the root CA changes.
func (m *membership) prepareRenewer() (err error) {
	m.renewer, err = identity.NewRenewer(identity.RenewerConfig{
		Store:   m.node.credentials,
		Now:     m.node.cfg.Now,
		Logger:  m.logger,
		Request: m.certify,
		Renewed: func(before, after identity.Identity) {
			m.agent.Redescribe()
			m.roles.Renewed(before, after)
		},
	})
	return err
}

// renewCertificate renews the certificate in time, and follows the cluster's root CA.
func (m *membership) renewCertificate(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		err := m.renewer.Run(ctx)
		if errors.Is(err, identity.ErrRemoved) {
			return &agent.RemovedError{Reason: fmt.Sprintf(
				"node %s is not part of this swarm: it was removed, and its certificate is not valid", m.nodeID)}
		}
		return err
	})
	g.Go(func() error { return m.followRootCA(ctx) })
	return g.Wait()
}

// certify requests a certificate for a new key of this node: see [role.Renewal].
func (m *membership) certify(ctx context.Context, csrPEM []byte) (identity.IssueResponse, error) {
	r := role.Renewal{
		Client:   identity.NewClient(identity.ClientConfig{Now: m.node.cfg.Now, DialTimeout: dialTimeout}),
		Store:    m.node.credentials,
		NodeID:   m.nodeID,
		Addr:     m.state.AdvertiseAddr,
		Managers: m.managers(),
		Leader:   m.agent.Leader(),
		Expired:  m.checkCertificateTime() != nil,
	}
	if lm := m.manager(); lm != nil {
		r.Own = lm.manager
	}
	return r.Certify(ctx, csrPEM)
}

// checkCertificateTime returns an error if this node's certificate is expired or not valid yet.
func (m *membership) checkCertificateTime() error {
	c := m.node.credentials.Current()
	if c == nil {
		return nil
	}
	return c.CheckTime(m.node.cfg.Now())
}

// onTrust passes on the roots that the leader trusts. Only the latest ones count.
func (m *membership) onTrust(t protocol.Trust) {
	select {
	case <-m.trust:
	default:
	}
	m.trust <- t // never blocks: there is only one session, and the channel was emptied
}

// followRootCA makes this node trust the roots that the cluster trusts, until ctx ends.
func (m *membership) followRootCA(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case t := <-m.trust:
			switch err := m.adoptRootCA(t); {
			case errors.Is(err, identity.ErrOtherCluster):
				m.logger.Warn("node missed a root CA rotation", "err", err,
					"todo", "nothing, unless this repeats: then run 'miniswarm doctor' on this node")
			case err != nil:
				m.logger.Warn("cannot adopt the cluster's root CA", "err", err,
					"todo", "if this repeats, run 'miniswarm doctor' on this node")
			}
		}
	}
}

// adoptRootCA trusts the roots in t, and renews the certificate if another root issues certificates now.
func (m *membership) adoptRootCA(t protocol.Trust) error {
	root, err := identity.ParseRoot([]byte(t.Root + t.Next))
	if err != nil {
		return err
	}
	issuer, err := identity.ParseRoot([]byte(t.Root))
	if t.Next != "" {
		issuer, err = identity.ParseRoot([]byte(t.Next))
	}
	if err != nil {
		return err
	}
	changed, err := m.node.credentials.Trust(root)
	if err != nil {
		// The root of this node's certificate is no longer trusted. A manager can still issue another certificate.
		m.renewer.RenewNow()
		if !errors.Is(err, identity.ErrOtherCluster) {
			return err
		}
		return fmt.Errorf("%w; this node now requests a new certificate automatically", err)
	}
	if changed {
		effect := "this node trusts only the cluster's current root CA"
		if t.Next != "" {
			effect = "this node trusts both the old and the new root CA until the rotation ends"
		}
		m.logger.Info("root CA changed", "trusted", 1+min(1, len(t.Next)), "digest", issuer.Digest(), "effect", effect)
		m.agent.Redescribe()
	}
	if own := m.node.credentials.Current(); own != nil && !sameIssuer(own.TLSInfo(), issuer.TLSInfo()) {
		m.renewer.RenewNow()
	}
	return nil
}

func sameIssuer(a, b swarm.TLSInfo) bool {
	return string(a.CertIssuerPublicKey) == string(b.CertIssuerPublicKey) &&
		string(a.CertIssuerSubject) == string(b.CertIssuerSubject)
}
