// Package datakeys manages the keys for encryption at rest and autolock. It keeps the data keys of a manager's disk in
// one file, raft.key.
//
// The data keys encrypt the raft log and its snapshots, and, through a derived key, the key of the manager's
// certificate. In a cluster with autolock the file itself is sealed with a key derived from the unlock key, so that
// the disk alone is of no use. Turning autolock on or off and rotating the unlock key replace this one file: after a
// crash it opens with the old key or with the new one.
//
// Whenever the file was open, or sealed with a former unlock key, a new data key replaces the current one, because
// the former file may still be found on the disk. Former data keys stay until nothing is encrypted with them: see
// [Store.DropOlder].
package datakeys

import (
	"bytes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/crypto/chacha20poly1305"

	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
)

var (
	// ErrLocked says that the file is sealed and that no unlock key was given.
	ErrLocked = errors.New("this manager is locked: run 'miniswarm unlock'")
	// ErrWrongKey says that the file is sealed with another unlock key.
	ErrWrongKey = errors.New("wrong unlock key")
)

// Store holds the data keys of one state directory. Its methods may be called concurrently.
type Store struct {
	dir string // the state directory

	mu   sync.Mutex
	lock lock     // guarded by mu
	keys [][]byte // guarded by mu; newest first; nil while the file is not loaded, and on a worker
}

// lock is what the file is sealed with: nothing if key is nil. version is that of the cluster object with this key. A
// manager that replays its log from the beginning must not return to an older key.
type lock struct {
	key     identity.UnlockKey
	version uint64
}

// keyFile is the content of raft.key.
type keyFile struct {
	Format  int
	Version uint64
	Locked  bool
	// Keys are the data keys one after the other. If Locked is set, Keys are a nonce and their ciphertext.
	Keys []byte
}

const (
	keyFileFormat = 1
	// pemSealed is the PEM type of a certificate's key that is sealed.
	pemSealed = "MINISWARM SEALED KEY"
)

// New returns the store of a state directory. Load reads its keys.
func New(dir string) *Store { return &Store{dir: dir} }

// Path returns the name of the file.
func (s *Store) Path() string { return filepath.Join(s.dir, statedir.DataKeysFile) }

// Load reads the file. It returns ErrLocked if the file is sealed and unlock is empty, and ErrWrongKey if unlock does
// not open it. A machine without the file has no data keys, which is no error.
func (s *Store) Load(unlock identity.UnlockKey) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lock, s.keys = lock{}, nil
	raw, err := os.ReadFile(s.Path())
	if errors.Is(err, os.ErrNotExist) {
		if raftstore.Exists(filepath.Join(s.dir, statedir.RaftDir)) {
			return fmt.Errorf("cannot decrypt this manager's data: the key file %s is missing; "+
				"restore it from a copy of this machine's state directory"+orReplaceManager, s.Path())
		}
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot read the encryption keys of this manager's data: %w; "+
			"repair the disk (see 'dmesg') or the file's permissions, then try again", err)
	}
	var f keyFile
	if err := json.Unmarshal(raw, &f); err != nil {
		return s.damaged(err)
	}
	if f.Format > keyFileFormat {
		return fmt.Errorf("%s has format %d, this version reads format %d: upgrade miniswarm on this machine",
			s.Path(), f.Format, keyFileFormat)
	}
	if f.Format != keyFileFormat {
		return s.damaged(errors.New("the file has no valid format number"))
	}
	l := lock{version: f.Version}
	if f.Locked {
		if len(unlock) == 0 {
			return ErrLocked
		}
		l.key = unlock
		plain, ok := open(unlock, purposeDataKeys, f.Keys, f.additionalData())
		if !ok {
			return ErrWrongKey
		}
		f.Keys = plain
	}
	if len(f.Keys) == 0 {
		return s.damaged(errors.New("the file has no keys"))
	}
	if len(f.Keys)%raftstore.KeySize != 0 {
		return s.damaged(fmt.Errorf("the file has %d bytes of keys, not a multiple of %d",
			len(f.Keys), raftstore.KeySize))
	}
	s.lock, s.keys = l, slices.Collect(slices.Chunk(f.Keys, raftstore.KeySize))
	return nil
}

// orReplaceManager ends the hint about keys that are lost.
const orReplaceManager = ", or run 'miniswarm leave --force' and join again. " +
	"Leaving deletes this manager's data: if it is the only manager, " +
	"run 'miniswarm recover --from BACKUP' instead (docs/recovery.md)"

func (s *Store) damaged(err error) error {
	return fmt.Errorf("cannot decrypt this manager's data: the key file %s is damaged (%w); "+
		"restore it from a copy of this machine's state directory"+orReplaceManager, s.Path(), err)
}

// Loaded reports whether the data keys are in memory.
func (s *Store) Loaded() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.keys) > 0
}

// Keys returns the key that encrypts from now on, and the former ones. A machine without a data key gets its first
// one, sealed as LockFirst or Follow said.
func (s *Store) Keys() (newest []byte, older [][]byte, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.ensureKeyLocked(); err != nil {
		return nil, nil, err
	}
	return s.keys[0], slices.Clone(s.keys[1:]), nil
}

// ensureKeyLocked creates the first data key, and writes the file again if it is gone: nothing may be encrypted with
// a key that is on no disk. The caller holds mu.
func (s *Store) ensureKeyLocked() error {
	_, err := os.Lstat(s.Path())
	missing := errors.Is(err, os.ErrNotExist)
	switch {
	case len(s.keys) > 0 && !missing:
		return nil
	case len(s.keys) > 0:
		return s.replaceLocked(s.lock, s.keys)
	case missing:
		return s.replaceLocked(s.lock, [][]byte{newDataKey()})
	case err != nil:
		return fmt.Errorf("cannot read the encryption keys of this manager's data: %w; "+
			"check the disk and the permissions of the state directory", err)
	}
	return ErrLocked
}

// LockFirst sets the unlock key for the first data key of a new cluster.
func (s *Store) LockFirst(unlock identity.UnlockKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lock = lock{key: unlock}
}

// Follow seals the file with the unlock key that the cluster has at a version, or opens it if unlock is nil. A new
// unlock key also brings a new data key. Follow ignores a version that is older than the file's, and returns true if
// the file has changed.
func (s *Store) Follow(unlock identity.UnlockKey, version uint64) (changed bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if version <= s.lock.version || bytes.Equal(unlock, s.lock.key) {
		return false, nil
	}
	if err := s.ensureKeyLocked(); err != nil {
		return false, err
	}
	keys := s.keys
	if len(unlock) > 0 {
		keys = slices.Concat([][]byte{newDataKey()}, keys)
	}
	return true, s.replaceLocked(lock{slices.Clone(unlock), version}, keys)
}

// ResetVersion makes the next call of Follow count, whatever its version: after a recovery from a backup the cluster
// object may be older than the one that the file followed.
func (s *Store) ResetVersion() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lock.version == 0 {
		return nil
	}
	return s.replaceLocked(lock{key: s.lock.key}, s.keys)
}

// DropOlder deletes the former data keys once the log, the snapshots and the certificate's key are encrypted with
// newest. It does nothing if there is a newer key by now.
func (s *Store) DropOlder(newest []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.keys) < 2 || !bytes.Equal(s.keys[0], newest) {
		return nil
	}
	return s.replaceLocked(s.lock, s.keys[:1])
}

// replaceLocked writes the file and then uses its content. The caller holds mu.
func (s *Store) replaceLocked(l lock, keys [][]byte) error {
	f := keyFile{Format: keyFileFormat, Version: l.version, Locked: len(l.key) > 0, Keys: slices.Concat(keys...)}
	if f.Locked {
		f.Keys = seal(l.key, purposeDataKeys, f.Keys, f.additionalData())
	}
	raw, err := json.Marshal(f)
	if err == nil {
		err = statedir.WriteFile(s.Path(), raw)
	}
	if err != nil {
		return fmt.Errorf("cannot save the encryption keys of this manager's data: %w", err)
	}
	s.lock, s.keys = l, keys
	return nil
}

// additionalData is authenticated together with the sealed keys.
func (f *keyFile) additionalData() []byte { return fmt.Appendf(nil, "%d %d", f.Format, f.Version) }

// Unload forgets the keys in memory. The file stays.
func (s *Store) Unload() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lock, s.keys = lock{}, nil
}

// Delete removes the keys of a machine that is no longer a manager. If that fails, loaded keys stay loaded: a file
// whose keys are not in memory counts as locked.
func (s *Store) Delete() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := statedir.RemoveFile(s.Path()); err != nil {
		return fmt.Errorf("cannot delete the encryption keys from this node's time as a manager: %w", err)
	}
	s.lock, s.keys = lock{}, nil
	return nil
}

// Seal implements identity.KeySealer. It seals the key of a manager's certificate. A worker has no data key to seal
// with.
func (s *Store) Seal(id identity.Identity, plain []byte) ([]byte, error) {
	if id.Role != identity.Manager {
		return plain, nil
	}
	newest, _, err := s.Keys()
	if err != nil {
		return nil, err
	}
	sealed := seal(newest, purposeCertificate, plain, nil)
	return pem.EncodeToMemory(&pem.Block{Type: pemSealed, Bytes: sealed}), nil
}

// Open implements identity.KeySealer. It returns a key that is not sealed as it is: the key of a worker, or of a node
// that was just promoted.
func (s *Store) Open(sealed []byte) ([]byte, error) {
	block, _ := pem.Decode(sealed)
	if block == nil || block.Type != pemSealed {
		return sealed, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range s.keys {
		if plain, ok := open(k, purposeCertificate, block.Bytes, nil); ok {
			return plain, nil
		}
	}
	return nil, fmt.Errorf("no key in %s can decrypt this manager's private key; "+
		"restore the whole state directory from a single backup"+orReplaceManager, s.Path())
}

func newDataKey() []byte {
	k := make([]byte, raftstore.KeySize)
	rand.Read(k) // never returns an error: the runtime ends the program if the system has no randomness
	return k
}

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
