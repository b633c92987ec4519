package identity

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// A join token has four parts, joined by dashes (swarm-semantics.md, 8.1):
//
//	SWMTKN - 1 - 50 characters of digest - 25 characters of secret
//
// Digest and secret are base 36 numbers with leading zeros: the SHA-256 of the root certificate's PEM text, and 16
// random bytes.
const (
	tokenPrefix      = "SWMTKN"
	tokenVersion     = "1"
	tokenDigestChars = 50
	tokenSecretChars = 25
	tokenSecretBytes = 16
)

// ErrMalformedToken is matched by every error of [ParseToken].
var ErrMalformedToken = errors.New("invalid join token")

// Token is a join token. The zero value is not a valid token. [NewToken] and [ParseToken] return valid ones. Logs show
// a Token without its secret.
type Token struct {
	digest string
	secret string
}

// NewToken returns a token with a new secret for the cluster with the root certificate rootPEM, byte for byte as
// managers serve it. To rotate a token, create a new one and forget the old one. If random is nil, crypto/rand is used.
func NewToken(rootPEM []byte, random io.Reader) (Token, error) {
	if random == nil {
		random = rand.Reader
	}
	secret := make([]byte, tokenSecretBytes)
	if _, err := io.ReadFull(random, secret); err != nil {
		return Token{}, fmt.Errorf("make join token: read random secret: %w", err)
	}
	return Token{digest: digestOf(rootPEM), secret: base36(secret, tokenSecretChars)}, nil
}

// NewJoinTokens returns new tokens for workers and managers.
func NewJoinTokens(rootPEM []byte, random io.Reader) (swarm.JoinTokens, error) {
	worker, err := NewToken(rootPEM, random)
	if err != nil {
		return swarm.JoinTokens{}, err
	}
	manager, err := NewToken(rootPEM, random)
	if err != nil {
		return swarm.JoinTokens{}, err
	}
	return swarm.JoinTokens{Worker: worker.String(), Manager: manager.String()}, nil
}

// ParseToken parses a token that a person has pasted. It ignores white space around the token. Its errors match
// [ErrMalformedToken], name the wrong part and never include the secret.
func ParseToken(s string) (Token, error) {
	s = strings.TrimSpace(s)
	if s == "" {
		return Token{}, fmt.Errorf("%w: it is empty", ErrMalformedToken)
	}
	parts := strings.Split(s, "-")
	if parts[0] != tokenPrefix {
		return Token{}, fmt.Errorf("%w: it does not begin with %s-; paste it as 'miniswarm token' prints it",
			ErrMalformedToken, tokenPrefix)
	}
	if len(parts) > 1 && parts[1] != tokenVersion {
		return Token{}, fmt.Errorf("%w: its version (second part) is %.10q; only version %s is supported"+hintToken,
			ErrMalformedToken, parts[1], tokenVersion)
	}
	switch {
	case len(parts) == 1:
		return Token{}, fmt.Errorf("%w: it has only 1 of its 4 parts"+hintToken, ErrMalformedToken)
	case len(parts) == 2:
		return Token{}, fmt.Errorf("%w: it has only 2 of its 4 parts"+hintToken, ErrMalformedToken)
	case len(parts) > 4:
		return Token{}, fmt.Errorf("%w: it has %d parts instead of 4"+hintToken, ErrMalformedToken, len(parts))
	}
	if err := checkPart("third part", parts[2], tokenDigestChars); err != nil {
		return Token{}, err
	}
	if n, _ := new(big.Int).SetString(parts[2], 36); n.BitLen() > 8*sha256.Size {
		return Token{}, fmt.Errorf("%w: its third part was mistyped"+hintToken, ErrMalformedToken)
	}
	if len(parts) == 3 {
		return Token{}, fmt.Errorf("%w: it has only 3 of its 4 parts"+hintToken, ErrMalformedToken)
	}
	if err := checkPart("secret (last part)", parts[3], tokenSecretChars); err != nil {
		return Token{}, err
	}
	return Token{digest: parts[2], secret: parts[3]}, nil
}

func checkPart(name, text string, chars int) error {
	for i, c := range text {
		if (c < '0' || c > '9') && (c < 'a' || c > 'z') {
			return fmt.Errorf("%w: its %s has %q as character %d, but only 0-9 and a-z are allowed"+hintToken,
				ErrMalformedToken, name, c, i+1)
		}
	}
	switch {
	case len(text) < chars:
		return fmt.Errorf("%w: its %s has %d of %d characters: the end was cut off"+hintToken,
			ErrMalformedToken, name, len(text), chars)
	case len(text) > chars:
		return fmt.Errorf("%w: its %s has %d characters instead of %d"+hintToken,
			ErrMalformedToken, name, len(text), chars)
	}
	return nil
}

// String returns the token with its secret, as users type it.
func (t Token) String() string {
	if t == (Token{}) {
		return ""
	}
	return tokenPrefix + "-" + tokenVersion + "-" + t.digest + "-" + t.secret
}

// LogValue returns the token without its secret.
func (t Token) LogValue() slog.Value {
	return slog.StringValue(tokenPrefix + "-" + tokenVersion + "-" + t.digest + "-(secret)")
}

// RootDigest returns the digest of the cluster's root certificate that the token carries, in base 36.
func (t Token) RootDigest() string { return t.digest }

// Equal reports whether two tokens are the same. The time of the comparison does not depend on their content. The zero
// token equals no token.
func (t Token) Equal(other Token) bool {
	a, b := t.String(), other.String()
	return a != "" && subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1
}

// matchesRoot reports whether the token was made for rootPEM.
func (t Token) matchesRoot(rootPEM []byte) bool {
	return subtle.ConstantTimeCompare([]byte(t.digest), []byte(digestOf(rootPEM))) == 1
}

// roleOf returns the role that a join token gives in a cluster with these tokens. It always compares both tokens.
func roleOf(tokens swarm.JoinTokens, presented string) (Role, bool) {
	t, err := ParseToken(presented)
	if err != nil {
		return "", false
	}
	isManager, isWorker := equalText(t, tokens.Manager), equalText(t, tokens.Worker)
	switch {
	case isManager:
		return Manager, true
	case isWorker:
		return Worker, true
	}
	return "", false
}

func equalText(t Token, stored string) bool {
	s, err := ParseToken(stored)
	return err == nil && t.Equal(s)
}

func digestOf(rootPEM []byte) string {
	sum := sha256.Sum256(rootPEM)
	return base36(sum[:], tokenDigestChars)
}

// base36 returns a big-endian number in base 36, with leading zeros up to chars characters.
func base36(number []byte, chars int) string {
	text := new(big.Int).SetBytes(number).Text(36)
	return strings.Repeat("0", chars-len(text)) + text
}
