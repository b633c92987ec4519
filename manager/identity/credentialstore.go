package identity

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/safefile"
)

// These are the files below the state directory, with Docker Swarm's names (swarm-semantics.md, 8.2).
const (
	certificatesDir = "certificates"
	rootFile        = "swarm-root-ca.crt"
	certFile        = "swarm-node.crt"
	keyFile         = "swarm-node.key"
	stagedSuffix    = ".next"
)

// KeySealer encrypts the node's key for the disk. Without a KeySealer, the key is written as plain PEM that only root
// can read. Both methods may be called at any time and concurrently.
type KeySealer interface {
	// Seal encrypts the key of id. A worker's key stays plain, because a worker has no key to encrypt it with.
	Seal(id Identity, plain []byte) (sealed []byte, err error)
	Open(sealed []byte) (plain []byte, err error)
}

// StoreConfig configures a Store.
type StoreConfig struct {
	// Dir is the daemon's state directory. The files are in its subdirectory "certificates".
	Dir string
	// Now is the clock; nil means time.Now.
	Now func() time.Time
	// Sealer encrypts the key on disk; nil leaves it plain.
	Sealer KeySealer
	// AllowExpired makes Load accept a certificate that is expired or not valid yet. Peers accept it only to renew it:
	// see [RenewProtocol].
	AllowExpired bool
}

// Store keeps a node's credentials in memory for handshakes and on disk for the next start. The disk always has one
// complete set of files or none, also if the power fails during [Store.Save].
type Store struct {
	cfg     StoreConfig
	dir     string
	disk    fileSystem
	mu      sync.Mutex // serialises changes on disk
	current atomic.Pointer[Credentials]
	joining atomic.Pointer[joinKey] // of a join that has not succeeded yet
}

// NewStore returns an empty store. Call Load to read the credentials from disk.
func NewStore(cfg StoreConfig) (*Store, error) {
	if cfg.Dir == "" {
		return nil, errors.New("create the credential store: no directory given" + hintBug)
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	return &Store{cfg: cfg, dir: filepath.Join(cfg.Dir, certificatesDir), disk: osFileSystem{}}, nil
}

// Current returns the credentials in use, or nil before a successful [Store.Load] or [Store.Save]. It does not block.
func (s *Store) Current() *Credentials { return s.current.Load() }

// Load reads the credentials from disk and makes them current. It returns an error that matches [ErrNotJoined] if there
// are none, and [ErrExpired] if the certificate has expired. Other errors name the faulty file.
//
// If a Save was interrupted after all new files were written, Load completes it. So a directory must have only one
// Store: a second one would take a Save in progress for an interrupted one.
func (s *Store) Load() (*Credentials, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	live, staged, err := s.readComplete()
	if err != nil {
		return nil, err
	}
	if staged {
		if err := s.publish(); err != nil {
			return nil, fmt.Errorf("cannot complete an interrupted certificate renewal in %s: %w", s.dir, err)
		}
	}
	s.unstage() // an interrupted Save may have left some of the new files
	if err := s.checkTime(live); err != nil {
		return nil, s.loadError(err)
	}
	s.current.Store(live)
	return live, nil
}

// Peek returns what [Store.Load] would, but changes neither the disk nor the current credentials.
func (s *Store) Peek() (*Credentials, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c, _, err := s.readComplete()
	if err != nil {
		return nil, err
	}
	if err := s.checkTime(c); err != nil {
		return nil, s.loadError(err)
	}
	return c, nil
}

// readComplete reads the one complete set of files. staged is true if it has files that a Save has not renamed yet.
func (s *Store) readComplete() (c *Credentials, staged bool, err error) {
	c, err = s.read(false)
	switch {
	case err == nil:
		return c, false, nil
	case errors.Is(err, ErrNotJoined):
		return nil, false, fmt.Errorf("%w in %s"+hintRestore, err, s.dir)
	}
	c, stagedErr := s.read(true)
	if stagedErr != nil {
		return nil, false, s.loadError(err)
	}
	return c, true, nil
}

func (s *Store) loadError(err error) error {
	return fmt.Errorf("cannot load this node's certificate from %s: %w", s.dir, err)
}

// checkTime returns why Load refuses c at the current time.
func (s *Store) checkTime(c *Credentials) error {
	now := s.cfg.Now()
	err := c.CheckTime(now)
	if err == nil || !s.cfg.AllowExpired {
		return err
	}
	if now.Before(c.issuer.NotBefore) { // no renewal can help
		return fmt.Errorf("the root CA is valid only from %s, but this machine's clock says %s: %w; "+
			"if the clock is right, see docs/certificates.md",
			formatTime(c.issuer.NotBefore), formatTime(now), ErrClockBehind)
	}
	return nil
}

// Save writes new credentials to disk and then uses them for all later handshakes. If it fails, the former credentials
// stay in use, and a store that had none has nothing on disk.
func (s *Store) Save(c *Credentials) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.saveLocked(c)
}

// saveLocked is Save with the lock held.
func (s *Store) saveLocked(c *Credentials) error {
	_, before := s.read(false)
	if err := s.writeFiles(c); err != nil {
		if errors.Is(before, ErrNotJoined) {
			err = errors.Join(err, s.clear())
		}
		return fmt.Errorf("save the certificate of node %s in %s: %w", c.Identity.NodeID, s.dir, err)
	}
	s.current.Store(c)
	return nil
}

// replace calls build with the current credentials, saves the result, and returns both. The credentials cannot change
// meanwhile. If build returns an error, they stay as they are.
func (s *Store) replace(build func(old *Credentials) (*Credentials, error)) (old, fresh *Credentials, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old, err = s.required(); err != nil {
		return nil, nil, err
	}
	if fresh, err = build(old); err != nil {
		return nil, nil, err
	}
	return old, fresh, s.saveLocked(fresh)
}

// Trust makes root the root that this node verifies its peers with. changed is false if the node already trusts it.
// Trust refuses a root that did not sign this node's own certificate, because no peer would accept this node then.
func (s *Store) Trust(root *Root) (changed bool, err error) {
	c, err := s.required()
	if err != nil || c.Root.equal(root) {
		return false, err
	}
	_, _, err = s.replace(func(old *Credentials) (*Credentials, error) {
		return ParseCredentials(root.pem, old.certPEM, old.keyPEM)
	})
	if errors.Is(err, ErrOtherCluster) {
		return false, &rewordedError{"the cluster no longer trusts the root CA of this node's certificate", err}
	}
	if err != nil {
		return false, fmt.Errorf("cannot trust the new root CA: %w", err)
	}
	return true, nil
}

// Clear removes the credentials from memory and disk, when the node leaves the cluster. It may be repeated.
func (s *Store) Clear() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current.Store(nil)
	if err := s.clear(); err != nil {
		return fmt.Errorf("remove this node's certificate from %s: %w", s.dir, err)
	}
	return nil
}

// clear renames the directory first, so that an interruption cannot leave some of the files behind.
func (s *Store) clear() error {
	gone := s.dir + ".removed"
	if err := s.disk.removeAll(gone); err != nil {
		return err
	}
	if err := s.disk.rename(s.dir, gone); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return errors.Join(s.disk.sync(s.cfg.Dir), s.disk.removeAll(gone))
}

// files lists the files in the order in which a save renames them. Any order would work: key and certificate must
// match, so Load recognises a set in which only some files were renamed.
var files = [...]string{rootFile, keyFile, certFile}

// writeFiles writes the new files next to the old ones and waits until they are on disk. After that, only renames are
// left, which Load can complete.
func (s *Store) writeFiles(c *Credentials) error {
	key := c.keyPEM
	if s.cfg.Sealer != nil {
		var err error
		if key, err = s.cfg.Sealer.Seal(c.Identity, key); err != nil {
			return fmt.Errorf("encrypt the node key: %w", err)
		}
	}
	if err := s.makeDir(); err != nil {
		return err
	}
	content := map[string][]byte{rootFile: c.Root.pem, keyFile: key, certFile: c.certPEM}
	for _, name := range files {
		if err := s.disk.write(s.path(name)+stagedSuffix, content[name]); err != nil {
			s.unstage()
			return err
		}
	}
	if err := s.disk.sync(s.dir); err != nil {
		s.unstage()
		return err
	}
	return s.publish()
}

// makeDir creates the directory and waits until it is on disk.
func (s *Store) makeDir() error {
	if err := s.disk.mkdir(s.dir); err != nil {
		return err
	}
	return s.disk.sync(filepath.Dir(s.dir))
}

// publish renames the staged files to their final names.
func (s *Store) publish() error {
	for _, name := range files {
		if err := s.disk.rename(s.path(name)+stagedSuffix, s.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return s.disk.sync(s.dir)
}

// unstage removes staged files. The next save overwrites those that cannot be removed.
func (s *Store) unstage() {
	for _, name := range files {
		_ = s.disk.remove(s.path(name) + stagedSuffix)
	}
}

// read parses the credentials on disk. With staged, it prefers files that a save has not renamed yet.
func (s *Store) read(staged bool) (*Credentials, error) {
	content := make(map[string][]byte, len(files))
	var missing []string
	for _, name := range files {
		b, err := []byte(nil), fs.ErrNotExist
		if staged {
			b, err = os.ReadFile(s.path(name) + stagedSuffix)
		}
		if errors.Is(err, fs.ErrNotExist) {
			b, err = os.ReadFile(s.path(name))
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
			missing = append(missing, name)
		case err != nil:
			return nil, err
		}
		content[name] = b
	}
	switch {
	case len(missing) == len(files):
		return nil, ErrNotJoined
	case len(missing) > 0:
		return nil, fmt.Errorf("missing files: %s"+hintRestore, strings.Join(missing, ", "))
	}
	key := content[keyFile]
	if s.cfg.Sealer != nil {
		var err error
		if key, err = s.cfg.Sealer.Open(key); err != nil {
			return nil, fmt.Errorf("decrypt %s: %w", keyFile, err)
		}
	}
	c, err := ParseCredentials(content[rootFile], content[certFile], key)
	if err != nil {
		return nil, fmt.Errorf("%s: %w"+hintRestore, faultyFile(content[rootFile], content[certFile], key), err)
	}
	return c, nil
}

// faultyFile names the file that made [ParseCredentials] fail, or the two files that do not belong together.
func faultyFile(rootPEM, certPEM, keyPEM []byte) string {
	if _, err := ParseRoot(rootPEM); err != nil {
		return rootFile
	}
	chain, err := parseCertificates(certPEM)
	if err != nil {
		return certFile
	}
	key, err := parseKey(keyPEM)
	if err != nil {
		return keyFile
	}
	if _, err := fromCertificate(chain[0]); err != nil {
		return certFile
	}
	if !certifies(chain[0], key) {
		return keyFile + " or " + certFile
	}
	return certFile + " or " + rootFile
}

// Identity returns the node's identity according to the certificate on disk. The certificate can be read while the key
// is sealed and cannot be opened. A node that starts calls it before Load, so its errors have the same hint.
func (s *Store) Identity() (Identity, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	raw, err := os.ReadFile(s.path(certFile))
	if errors.Is(err, fs.ErrNotExist) {
		return Identity{}, fmt.Errorf("%w: %s is missing"+hintRestore, ErrNotJoined, s.path(certFile))
	}
	if err != nil {
		return Identity{}, fmt.Errorf("cannot read this node's certificate: %w", err)
	}
	chain, err := parseCertificates(raw)
	if err != nil {
		return Identity{}, fmt.Errorf("cannot read this node's certificate %s: %w"+hintRestore, s.path(certFile), err)
	}
	id, err := fromCertificate(chain[0])
	if err != nil {
		return Identity{}, fmt.Errorf("cannot read this node's certificate %s: %w"+hintRestore, s.path(certFile), err)
	}
	return id, nil
}

// NeedsReseal reports whether the key on disk is unencrypted, or encrypted with a key that is lost because it changed
// while the file was written.
func (s *Store) NeedsReseal() (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.current.Load()
	if c == nil {
		return false, ErrNotJoined
	}
	onDisk, err := os.ReadFile(s.path(keyFile))
	if err != nil {
		return false, fmt.Errorf("read the key of this node's certificate: %w", err)
	}
	if s.cfg.Sealer == nil || bytes.Equal(onDisk, c.keyPEM) {
		return true, nil
	}
	plain, err := s.cfg.Sealer.Open(onDisk)
	return err != nil || !bytes.Equal(plain, c.keyPEM), nil
}

// Reseal writes the current credentials again, encrypted with the sealer's current key.
func (s *Store) Reseal() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.current.Load()
	if c == nil {
		return ErrNotJoined
	}
	if err := s.writeFiles(c); err != nil {
		return fmt.Errorf("re-encrypt the key of node %s in %s: %w", c.Identity.NodeID, s.dir, err)
	}
	return nil
}

func (s *Store) path(name string) string { return filepath.Join(s.dir, name) }

// fileSystem changes the files of a Store. Tests replace it to simulate a power failure between any two steps. Files
// are read directly.
type fileSystem interface {
	// mkdir creates a directory and its parents. Afterwards only the owner can read the directory, even if it existed.
	mkdir(dir string) error
	// write creates or replaces a file that only its owner can read. It returns when the content is on disk.
	write(path string, content []byte) error
	// sync makes created and renamed files in a directory durable.
	sync(dir string) error
	rename(from, to string) error
	remove(path string) error
	removeAll(dir string) error
}

type osFileSystem struct{}

func (osFileSystem) mkdir(dir string) error {
	if err := safefile.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return os.Chmod(dir, 0o700)
}

func (osFileSystem) write(path string, content []byte) (err error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := f.Chmod(0o600); err != nil {
		return err
	}
	if _, err := f.Write(content); err != nil {
		return err
	}
	return f.Sync()
}

func (osFileSystem) sync(dir string) error        { return safefile.SyncDir(dir) }
func (osFileSystem) rename(from, to string) error { return os.Rename(from, to) }
func (osFileSystem) remove(path string) error     { return os.Remove(path) }
func (osFileSystem) removeAll(dir string) error   { return os.RemoveAll(dir) }
