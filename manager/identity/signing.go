package identity

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// AuthorityConfig configures an Authority.
type AuthorityConfig struct {
	// Store has this manager's credentials, which external CAs may require. It must be set.
	Store  *Store
	Now    func() time.Time // nil: time.Now
	Rand   io.Reader        // nil: crypto/rand.Reader
	Logger *slog.Logger     // logs external CAs that do not respond; nil means no logs
}

// Authority is the certificate authority of a cluster. It signs with the managers' own root key or with an external CA,
// as the cluster object says, also during a rotation of the root. It has no state: everything is in the cluster objects
// that it is given. Only the leader uses it, except for [Authority.SignOwn].
type Authority struct {
	cfg AuthorityConfig
	ca  CAConfig
}

// NewAuthority returns an authority.
func NewAuthority(cfg AuthorityConfig) (*Authority, error) {
	if cfg.Store == nil {
		return nil, errors.New("create the certificate authority: no credential store given" + hintBug)
	}
	ca := CAConfig{Now: cfg.Now, Rand: cfg.Rand}.withDefaults()
	cfg.Now, cfg.Rand = ca.Now, ca.Rand
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return &Authority{cfg: cfg, ca: ca}, nil
}

// signingRoot returns the root that issues certificates, its key if the managers have it, and the cross-signed
// certificate that has to follow an issued certificate for nodes that only know the previous root.
func signingRoot(c *cluster.Cluster) (root, key, crossSigned []byte) {
	if r := c.Rotation; r != nil {
		return r.RootCA, r.RootCAKey, r.CrossSigned
	}
	return c.RootCA, c.RootCAKey, nil
}

// SigningURLs returns the URLs at which external CAs sign certificates of cluster c. It returns none if the managers
// sign.
func SigningURLs(c *cluster.Cluster) []string {
	root, _, _ := signingRoot(c)
	return externalURLs(c.Spec.CAConfig.ExternalCAs, c.RootCA, root)
}

// HasKey reports whether c has a key with which [Authority.SignHere] can sign.
func HasKey(c *cluster.Cluster) bool {
	_, key, _ := signingRoot(c)
	return len(key) > 0 || len(c.RootCAKey) > 0
}

// Sign issues a certificate in PEM for id in cluster c and the key of csrPEM. The cluster's spec says how long it is
// valid.
//
// As in Docker Swarm, an external CA that is configured for the root signs in place of the managers' own key. Its
// response is checked. During a rotation the cross-signed root follows the certificate, so that nodes that trust either
// root accept it.
//
// current is when the node's present certificate is valid, if it has one. If that period has not begun, the managers'
// own key signs a provisional certificate, which also covers it.
func (a *Authority) Sign(
	ctx context.Context, c *cluster.Cluster, csrPEM []byte, id Identity, current Period,
) ([]byte, error) {
	rootPEM, keyPEM, crossSigned := signingRoot(c)
	if urls := externalURLs(c.Spec.CAConfig.ExternalCAs, c.RootCA, rootPEM); len(urls) > 0 {
		root, err := ParseRoot(rootPEM)
		if err != nil {
			return nil, fmt.Errorf("issue certificate for node %s: %w", id.NodeID, storedRootError(err))
		}
		cert, err := a.signExternally(ctx, urls, root, csrPEM, id, c.Spec.CAConfig.NodeCertExpiry)
		if err != nil {
			return nil, fmt.Errorf("issue certificate for node %s: %w", id.NodeID, err)
		}
		return append(cert, crossSigned...), nil
	}
	if len(keyPEM) == 0 {
		return nil, &StatusError{http.StatusServiceUnavailable, "no certificate can be issued: " +
			"the managers do not have the key of the root CA, and no external CA is set up for it; " +
			"name one with 'miniswarm update --external-ca protocol=cfssl,url=URL'"}
	}
	var cover *Period
	if a.cfg.Now().Before(current.NotBefore) {
		cover = &current
	}
	return a.signWith(c, rootPEM, keyPEM, crossSigned, csrPEM, id, cover)
}

// SignHere is like Sign, but always uses a key in c and never an external CA. It is for the recovery of a cluster whose
// external CA cannot be reached. If the root rotates to one whose key is not in c, SignHere signs with the previous
// root. The rotation then waits for this node.
func (a *Authority) SignHere(c *cluster.Cluster, csrPEM []byte, id Identity) ([]byte, error) {
	rootPEM, keyPEM, crossSigned := signingRoot(c)
	if len(keyPEM) == 0 {
		rootPEM, keyPEM, crossSigned = c.RootCA, c.RootCAKey, nil
	}
	return a.signWith(c, rootPEM, keyPEM, crossSigned, csrPEM, id, nil)
}

func (a *Authority) signWith(
	c *cluster.Cluster, rootPEM, keyPEM, crossSigned, csrPEM []byte, id Identity, cover *Period,
) ([]byte, error) {
	ca, err := LoadCA(rootPEM, keyPEM, a.ca)
	if err != nil {
		return nil, fmt.Errorf("issue certificate for node %s: %w", id.NodeID, storedRootError(err))
	}
	cert, err := ca.issue(csrPEM, id, c.Spec.CAConfig.NodeCertExpiry, cover)
	if err != nil {
		return nil, err
	}
	return append(cert, crossSigned...), nil
}

// SignOwn issues a certificate for this manager when its own is expired or not valid yet, and no other manager can
// help: if that is true of all managers, none accepts another's connection, and there is no leader. The manager has the
// root key in its store and could sign anything anyway. c is the cluster in that store. The caller checks that this
// node is a manager there.
//
// The new certificate is provisional: it covers the period of the old one, in case this machine's clock is wrong.
func (a *Authority) SignOwn(c *cluster.Cluster, csrPEM []byte, own *Credentials) ([]byte, error) {
	rootPEM, keyPEM, crossSigned := signingRoot(c)
	if len(keyPEM) == 0 {
		return nil, errors.New("this manager cannot renew its own certificate either: only the external CA has " +
			"the key of the root CA, and managers ask it only through a leader; start the other managers, " +
			"or run 'miniswarm recover' here if their certificates are not valid either")
	}
	const failed = "this node cannot sign its own certificate either, and all managers use the same root CA, " +
		"so fix the following first: %w"
	ca, err := LoadCA(rootPEM, keyPEM, a.ca)
	if err != nil {
		return nil, fmt.Errorf(failed, storedRootError(err))
	}
	cert, err := ca.issue(csrPEM, own.Identity, c.Spec.CAConfig.NodeCertExpiry, new(own.Period()))
	if err != nil {
		return nil, fmt.Errorf(failed, err)
	}
	return append(cert, crossSigned...), nil
}
