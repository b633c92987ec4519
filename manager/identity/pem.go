package identity

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"

	"github.com/miniswarm/miniswarm/cluster"
)

// encodeCertificates returns the certificates in PEM, without any text around them.
func encodeCertificates(certs ...*x509.Certificate) []byte {
	var text []byte
	for _, c := range certs {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: pemCertificate, Bytes: c.Raw})...)
	}
	return text
}

// NewRequest creates a key and a certificate signing request for it, both in PEM. The request does not name the node;
// the CA decides on the node id and role.
func NewRequest() (keyPEM, csrPEM []byte, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("make certificate request: generate key: %w", err)
	}
	keyPEM, err = marshalKey(key)
	if err != nil {
		return nil, nil, fmt.Errorf("make certificate request: %w", err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{}}, key)
	if err != nil {
		return nil, nil, fmt.Errorf("make certificate request: %w", err)
	}
	return keyPEM, pem.EncodeToMemory(&pem.Block{Type: pemRequest, Bytes: der}), nil
}

// NodeIDFor returns the id of the node that joins with this request. The id is derived from the request's key. If the
// response is lost and the new node repeats its request, it gets the same id, and no unused node is left behind. Nobody
// without the key can send a request with the same id.
func NodeIDFor(csrPEM []byte) (string, error) {
	csr, err := parseRequest(csrPEM)
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(csr.RawSubjectPublicKeyInfo)
	return cluster.NewID(bytes.NewReader(sum[:])), nil
}

// parseRequest parses a certificate signing request and checks that its sender has the key.
func parseRequest(csrPEM []byte) (*x509.CertificateRequest, error) {
	refuse := func(why string) (*x509.CertificateRequest, error) {
		return nil, &StatusError{http.StatusBadRequest, "invalid certificate signing request: " + why}
	}
	block, _ := pem.Decode(csrPEM)
	if block == nil || block.Type != pemRequest {
		return refuse("no PEM block of type " + pemRequest)
	}
	csr, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		return refuse(err.Error())
	}
	if key, ok := csr.PublicKey.(*ecdsa.PublicKey); !ok || key.Curve.Params().BitSize < 256 {
		return refuse("the key must be an ECDSA key of 256 bits or more")
	}
	if err := csr.CheckSignature(); err != nil {
		return refuse("wrong signature: " + err.Error())
	}
	return csr, nil
}

func parseCertificates(text []byte) ([]*x509.Certificate, error) {
	var certs []*x509.Certificate
	for rest := text; ; {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		if block == nil {
			break
		}
		if block.Type != pemCertificate {
			return nil, fmt.Errorf("found a PEM block of type %q instead of %s", block.Type, pemCertificate)
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		certs = append(certs, c)
	}
	if len(certs) == 0 {
		return nil, errors.New("no PEM block of type " + pemCertificate)
	}
	return certs, nil
}

// parseKey reads a private key of the kinds that certificates of a cluster may have.
func parseKey(text []byte) (crypto.Signer, error) {
	block, rest := pem.Decode(text)
	if block != nil && block.Type == "EC PARAMETERS" { // 'openssl ecparam -genkey' writes them before the key
		block, _ = pem.Decode(rest)
	}
	if block == nil {
		return nil, errors.New("the private key is not in PEM format")
	}
	var parsed any
	var err error
	switch block.Type {
	case pemKey:
		parsed, err = x509.ParseECPrivateKey(block.Bytes)
	case "RSA PRIVATE KEY":
		parsed, err = x509.ParsePKCS1PrivateKey(block.Bytes)
	default:
		parsed, err = x509.ParsePKCS8PrivateKey(block.Bytes)
	}
	if err != nil {
		// The parsers' errors are dumps of ASN.1 tags, which help nobody.
		return nil, errors.New("the private key is encrypted or damaged (it must be in PEM, without a passphrase)")
	}
	switch key := parsed.(type) {
	case *ecdsa.PrivateKey:
		return key, nil
	case *rsa.PrivateKey:
		return key, nil
	}
	return nil, errors.New("unsupported type of private key: use an ECDSA or RSA key")
}

// certifies reports whether cert is for key.
func certifies(cert *x509.Certificate, key crypto.Signer) bool {
	public, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool })
	return ok && public.Equal(cert.PublicKey)
}

func marshalKey(key crypto.Signer) ([]byte, error) {
	if ec, ok := key.(*ecdsa.PrivateKey); ok {
		der, err := x509.MarshalECPrivateKey(ec)
		if err != nil {
			return nil, err
		}
		return pem.EncodeToMemory(&pem.Block{Type: pemKey, Bytes: der}), nil
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}
