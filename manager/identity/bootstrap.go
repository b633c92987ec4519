package identity

import (
	"fmt"
	"time"
)

// Bootstrap creates the credentials of the first manager of a new cluster: ca signs a certificate for id, and the
// result is saved in store. A validity of 0 means [DefaultValidity].
func Bootstrap(ca *CA, store *Store, id Identity, validity time.Duration) (*Credentials, error) {
	creds, err := issueCredentials(ca, id, validity)
	if err != nil {
		return nil, fmt.Errorf("cannot create this node's certificate for cluster %s: %w", id.ClusterID, err)
	}
	if err := store.Save(creds); err != nil {
		return nil, fmt.Errorf("cannot create this node's certificate for cluster %s: %w", id.ClusterID, err)
	}
	return creds, nil
}

func issueCredentials(ca *CA, id Identity, validity time.Duration) (*Credentials, error) {
	keyPEM, csrPEM, err := NewRequest()
	if err != nil {
		return nil, err
	}
	certPEM, err := ca.Issue(csrPEM, id, validity)
	if err != nil {
		return nil, err
	}
	return ParseCredentials(ca.root.pem, certPEM, keyPEM)
}
