package identity

import (
	"crypto/x509"
	"errors"
	"fmt"
)

// trialID has the length and the letters of the ids of nodes and clusters.
const trialID = "trial00000000000000000000"

// tryRoot issues a certificate for each role and verifies it as a node does that trusts only this root. A rotation
// does not show whether that works: until it ends, nodes also accept certificates through the cross-signed root.
func tryRoot(ca *CA) error {
	if usage := ca.cert.KeyUsage; usage != 0 && usage&x509.KeyUsageCertSign == 0 {
		return errors.New("its key usage does not allow it to sign certificates (keyCertSign)")
	}
	for _, role := range []Role{Manager, Worker} {
		_, csrPEM, err := NewRequest()
		if err != nil {
			return err
		}
		certPEM, err := ca.Issue(csrPEM, Identity{NodeID: trialID, ClusterID: trialID, Role: role}, 0)
		if err != nil {
			return err
		}
		chain, err := parseCertificates(certPEM)
		if err != nil {
			return fmt.Errorf("nodes could not read a certificate that it has signed: %w", err)
		}
		for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth} {
			if _, err := verifyChain(chain, ca.root, ca.cfg.Now(), usage); err != nil {
				return fmt.Errorf("nodes would refuse a certificate that it has signed: %w", err)
			}
		}
	}
	return nil
}
