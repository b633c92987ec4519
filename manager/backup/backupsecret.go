package backup

import (
	"cmp"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/crypto/chacha20poly1305"
	"golang.org/x/crypto/scrypt"

	"github.com/miniswarm/miniswarm/internal/base/keyderivation"
)

const (
	keyPrefix = "SWMBKP-1-"
	keyBytes  = 32
	saltBytes = 16
	// minPassphrase refuses very short passphrases, which may be typing mistakes.
	minPassphrase = 8

	// scryptN is scrypt's cost: one guess needs 64 MiB and about 200 ms.
	scryptN = 1 << 16
	// maxScryptN bounds the cost that a file may ask for.
	maxScryptN = 1 << 20
	scryptR    = 8
	scryptP    = 1

	kdfKey        = "hkdf-sha256"
	kdfPassphrase = "scrypt"
)

// Secret opens a backup. It is a recovery key or a passphrase. It never appears in errors.
type Secret struct {
	key        []byte // the recovery key; nil for a passphrase
	passphrase string
	scryptN    int // for tests; 0 means the constant
}

// NewRecoveryKey returns a new random recovery key.
func NewRecoveryKey() Secret {
	key := make([]byte, keyBytes)
	rand.Read(key) // never fails: the runtime ends the program when the system has no randomness
	return Secret{key: key}
}

// ParseSecret parses a secret that a person types or pastes. It ignores white space around the text. A text that begins
// like a recovery key is one; any other text is a passphrase.
func ParseSecret(text string) (Secret, error) {
	text = strings.TrimSpace(text)
	if encoded, ok := strings.CutPrefix(text, keyPrefix); ok {
		key, err := base64.RawStdEncoding.Strict().DecodeString(encoded)
		if err != nil || len(key) != keyBytes {
			return Secret{}, errors.New("invalid recovery key: it must be SWMBKP-1- followed by 43 characters")
		}
		return Secret{key: key}, nil
	}
	if len(text) < minPassphrase {
		return Secret{}, fmt.Errorf("the passphrase must have at least %d characters", minPassphrase)
	}
	return Secret{passphrase: text}, nil
}

// Text returns the text that [ParseSecret] parses. Show it only to the person who makes the backup.
func (s Secret) Text() string {
	if s.key != nil {
		return keyPrefix + base64.RawStdEncoding.EncodeToString(s.key)
	}
	return s.passphrase
}

// String keeps the secret out of logs and errors.
func (s Secret) String() string { return "(secret)" }

// GoString keeps the secret out of texts formatted with %#v.
func (s Secret) GoString() string { return s.String() }

// kdf is the key derivation in a file's header.
type kdf struct {
	Name string
	Salt []byte
	// N is scrypt's cost.
	N int `json:",omitempty"`
}

func (s Secret) kdf() kdf {
	k := kdf{Name: kdfKey, Salt: make([]byte, saltBytes)}
	rand.Read(k.Salt)
	if s.key == nil {
		k.Name, k.N = kdfPassphrase, cmp.Or(s.scryptN, scryptN)
	}
	return k
}

// derive returns the key of the file with this header.
func (s Secret) derive(k kdf) ([]byte, error) {
	switch {
	case len(k.Salt) != saltBytes:
		return nil, errors.New("the backup's header is damaged: its salt has the wrong length; use another backup")
	case k.Name == kdfKey && s.key == nil:
		return nil, fmt.Errorf("%w: a passphrase was given, but the backup was made with a recovery key; "+
			"use that key, which begins with %s", ErrSecret, keyPrefix)
	case k.Name == kdfPassphrase && s.passphrase == "":
		return nil, fmt.Errorf("%w: a recovery key (%s...) was given, but the backup was made with a passphrase; "+
			"the --key-file must contain that passphrase", ErrSecret, keyPrefix)
	case k.Name == kdfKey:
		return hkdf.Key(sha256.New, s.key, k.Salt, "miniswarm backup", chacha20poly1305.KeySize)
	case k.Name == kdfPassphrase:
		if k.N < 2 || k.N > maxScryptN || k.N&(k.N-1) != 0 {
			return nil, fmt.Errorf("the backup's header has an unsupported key-derivation cost %d: "+
				"the file is damaged, or from a newer version of miniswarm; upgrade, or use another backup", k.N)
		}
		return keyderivation.Run(func() ([]byte, error) {
			return scrypt.Key([]byte(s.passphrase), k.Salt, k.N, scryptR, scryptP, chacha20poly1305.KeySize)
		})
	}
	return nil, fmt.Errorf("unsupported key derivation %q: the backup was written by a newer version of miniswarm; "+
		"upgrade miniswarm on this machine", k.Name)
}
