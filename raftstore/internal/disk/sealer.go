package disk

import (
	"bytes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"golang.org/x/crypto/chacha20poly1305"
)

// KeySize is the length of a key in bytes.
const KeySize = chacha20poly1305.KeySize

// ErrCannotOpen means that a record was sealed with another key, or was changed.
var ErrCannotOpen = errors.New("cannot decrypt a record: the key is wrong, or the record was changed")

// Sealer encrypts and authenticates the data on disk with XChaCha20-Poly1305. Its nonces are long enough to be drawn at
// random for every record of a store's whole life. The purpose and the position of a record are authenticated with it,
// so records cannot be exchanged.
//
// A Sealer seals (encrypts) with its newest key and opens (decrypts) with all its keys.
type Sealer struct{ keys atomic.Pointer[[]sealKey] } // newest first

type sealKey struct {
	key  []byte
	aead cipher.AEAD
}

// NewSealer returns a Sealer that seals with key, and opens with key and the older ones.
func NewSealer(key []byte, older ...[]byte) (*Sealer, error) {
	s := &Sealer{}
	s.keys.Store(&[]sealKey{})
	for _, k := range slices.Backward(append([][]byte{key}, older...)) {
		if err := s.use(k); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// use seals with key from now on. It must not be called concurrently with itself.
func (s *Sealer) use(key []byte) error {
	before := *s.keys.Load()
	if len(before) > 0 && bytes.Equal(before[0].key, key) {
		return nil
	}
	if len(key) != KeySize {
		return fmt.Errorf("the encryption key has %d bytes, want %d; this is a bug in miniswarm, please report it",
			len(key), KeySize)
	}
	aead, err := chacha20poly1305.NewX(key)
	if err != nil { // with a key of the right length, only Go's FIPS mode refuses
		return fmt.Errorf("%w; miniswarm needs this cipher: remove fips140=only from the daemon's GODEBUG "+
			"and restart it", err)
	}
	after := append([]sealKey{{bytes.Clone(key), aead}}, before...)
	s.keys.Store(&after)
	return nil
}

// fixed returns a Sealer that keeps the present keys. A snapshot file is sealed with a single key that way.
func (s *Sealer) fixed() *Sealer {
	f := &Sealer{}
	f.keys.Store(s.keys.Load())
	return f
}

// seal returns nonce and ciphertext of plain. It may be called concurrently.
func (s *Sealer) seal(plain []byte, ad [17]byte) []byte {
	out := make([]byte, chacha20poly1305.NonceSizeX, chacha20poly1305.NonceSizeX+len(plain)+chacha20poly1305.Overhead)
	rand.Read(out) // never fails: the runtime ends the program when the system has no randomness
	return (*s.keys.Load())[0].aead.Seal(out, out, plain, ad[:])
}

// open returns the plain text of a sealed record.
func (s *Sealer) open(sealed []byte, ad [17]byte) ([]byte, error) {
	plain, _, err := s.openAny(sealed, ad)
	return plain, err
}

// openAny is open, and reports whether the record was sealed with the newest key.
func (s *Sealer) openAny(sealed []byte, ad [17]byte) (plain []byte, newest bool, err error) {
	if len(sealed) < chacha20poly1305.NonceSizeX+chacha20poly1305.Overhead {
		return nil, false, fmt.Errorf("damaged data: an encrypted record of %d bytes is too short", len(sealed))
	}
	nonce, text := sealed[:chacha20poly1305.NonceSizeX], sealed[chacha20poly1305.NonceSizeX:]
	for i, k := range *s.keys.Load() {
		if plain, err := k.aead.Open(nil, nonce, text, ad[:]); err == nil {
			return plain, i == 0, nil
		}
	}
	return nil, false, ErrCannotOpen
}

// The purposes of sealed records.
const (
	entryRecord byte = iota + 1
	chunkRecord
)

// additionalData returns the purpose and the position of a record in the form that is authenticated with it.
func additionalData(purpose byte, a, b uint64) (ad [17]byte) {
	ad[0] = purpose
	binary.BigEndian.PutUint64(ad[1:], a)
	binary.BigEndian.PutUint64(ad[9:], b)
	return ad
}
