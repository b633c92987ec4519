package identity

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
)

// The text of an unlock key is unlockPrefix and unlockKeyBytes random bytes in base64 (swarm-semantics.md, 7.5).
const (
	unlockPrefix   = "SWMKEY-1-"
	unlockKeyBytes = 32
)

// ErrMalformedUnlockKey is returned for a text that is not an unlock key. It has Docker's text.
var ErrMalformedUnlockKey = errors.New("invalid key string")

// UnlockKey decrypts the keys on the disk of a locked manager. It is too long to be guessed. nil means that autolock is
// off.
type UnlockKey []byte

// NewUnlockKey returns a new key. If random is nil, crypto/rand is used.
func NewUnlockKey(random io.Reader) (UnlockKey, error) {
	if random == nil {
		random = rand.Reader
	}
	k := make(UnlockKey, unlockKeyBytes)
	if _, err := io.ReadFull(random, k); err != nil {
		return nil, fmt.Errorf("make unlock key: %w", err)
	}
	return k, nil
}

// ParseUnlockKey parses a key that a person has pasted. It ignores white space around the key. Its errors match
// [ErrMalformedUnlockKey] and include no part of the key.
//
// As in Docker, a key with another length is accepted, but unlocks nothing. Unlike Docker, a key is refused if its last
// character has bits that no key has: it was mistyped.
func ParseUnlockKey(s string) (UnlockKey, error) {
	text, ok := strings.CutPrefix(strings.TrimSpace(s), unlockPrefix)
	if !ok {
		return nil, ErrMalformedUnlockKey
	}
	k, err := base64.RawStdEncoding.Strict().DecodeString(text)
	if err != nil {
		return nil, ErrMalformedUnlockKey
	}
	return k, nil
}

// Text returns the key as users type it, or "" if there is none.
func (k UnlockKey) Text() string {
	if len(k) == 0 {
		return ""
	}
	return unlockPrefix + base64.RawStdEncoding.EncodeToString(k)
}

// String hides the key when it is printed by mistake.
func (k UnlockKey) String() string { return unlockPrefix + "(secret)" }

// LogValue hides the key from logs.
func (k UnlockKey) LogValue() slog.Value { return slog.StringValue(k.String()) }
