package recovery

import (
	"context"
	"fmt"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/manager/identity"
)

// certify issues the manager certificate that this machine needs to recover a cluster whose managers are lost. An
// external CA may be lost too. If it does not sign, the root CA's key does, provided that the recovered data includes
// that key. current is the validity period of the certificate that is replaced, if there is one.
func (m *Machine) certify(
	ctx context.Context, c *cluster.Cluster, id identity.Identity, current identity.Period, r *backup.Report,
) (*identity.Credentials, error) {
	authority, err := identity.NewAuthority(
		identity.AuthorityConfig{Store: m.Credentials, Now: m.Now, Logger: m.Logger})
	if err != nil {
		return nil, err
	}
	keyPEM, csrPEM, err := identity.NewRequest()
	if err != nil {
		return nil, err
	}
	certPEM, err := authority.Sign(ctx, c, csrPEM, id, current)
	switch external := len(r.ExternalCAs) > 0; {
	case err != nil && external && r.HasKey:
		r.NotSigned = err.Error()
		m.Logger.Warn("recovery signs certificate without external CA", "err", err,
			"effect", "the cluster's own CA key signs this manager's certificate, which need not be replaced",
			"todo", "start the external CA again: until then no node can join or renew its certificate")
		certPEM, err = authority.SignHere(c, csrPEM, id)
	case err != nil && external:
		return nil, fmt.Errorf("%w; only the external CA can sign, as the cluster's data lacks the root CA's key. "+
			"Start that CA and let it accept this machine, or recover on a manager whose certificate is still valid",
			err)
	}
	if err != nil {
		return nil, err
	}
	return identity.ParseCredentials(c.RootCA, certPEM, keyPEM)
}
