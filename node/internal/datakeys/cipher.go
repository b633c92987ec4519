package datakeys

import (
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"

	"golang.org/x/crypto/chacha20poly1305"
)

// What derived keys are for. The texts are part of the format on disk.
const (
	purposeDataKeys    = "miniswarm: the data keys of a manager's disk"
	purposeCertificate = "miniswarm: the key of a manager's certificate"
)

// newCipher returns the cipher for a purpose. The secrets are random and long, so a fast derivation is enough.
func newCipher(secret []byte, purpose string) cipher.AEAD {
	k, err := hkdf.Key(sha256.New, secret, nil, purpose, chacha20poly1305.KeySize)
	if err != nil {
		panic(err) // only for a length that SHA-256 cannot produce
	}
	aead, err := chacha20poly1305.NewX(k)
	if err != nil {
		// With a key of the right length, only Go's FIPS mode refuses.
		panic(err.Error() + "; miniswarm needs this cipher: remove fips140=only from the daemon's GODEBUG variable")
	}
	return aead
}

// seal returns a nonce and the ciphertext.
func seal(secret []byte, purpose string, plain, additionalData []byte) []byte {
	aead := newCipher(secret, purpose)
	out := make([]byte, aead.NonceSize(), aead.NonceSize()+len(plain)+aead.Overhead())
	rand.Read(out)
	return aead.Seal(out, out, plain, additionalData)
}

// open reverses seal. ok is false if the secret is wrong or the data has changed.
func open(secret []byte, purpose string, sealed, additionalData []byte) (plain []byte, ok bool) {
	aead := newCipher(secret, purpose)
	if len(sealed) < aead.NonceSize() {
		return nil, false
	}
	plain, err := aead.Open(nil, sealed[:aead.NonceSize()], sealed[aead.NonceSize():], additionalData)
	return plain, err == nil
}
