// Package blobfetch downloads the blobs of stored images from the managers' cluster port. Any manager may have a blob.
// If one lacks it, is dead or is slow, the next one continues where that one stopped. Every blob is checked against its
// digest. Agents and managers both read in this way. The package keeps no connection.
package blobfetch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"sync"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

const (
	// maxDocument is the size up to which registries accept a manifest.
	maxDocument = 4 << 20
	// attempts is how often a damaged blob is read. Each attempt starts with another manager.
	attempts = 4
)

var (
	// ErrUnreachable means that a manager which may have the blob did not respond. A later attempt may succeed.
	ErrUnreachable = errors.New("no reachable manager has it")
	// ErrMissing means that all managers have responded, and none has the blob.
	ErrMissing = errors.New("no manager has it")
	// ErrDamaged means that the bytes did not match the digest.
	ErrDamaged = errors.New("the managers' copy is damaged")
)

// Fetcher reads blobs by digest. It is safe for concurrent use.
type Fetcher struct {
	managers func() []string // addresses, or other keys for at
	at       func(addr string) Manager

	mu       sync.Mutex
	failures uint64            // so far; guarded by mu
	failed   map[string]uint64 // the number of each manager's last failure; guarded by mu
}

// New returns a fetcher. dial opens a mutually authenticated connection. managers returns a new slice with the
// managers' addresses, the preferred one first.
func New(dial func(ctx context.Context, addr string) (net.Conn, error), managers func() []string) *Fetcher {
	at := func(addr string) Manager { return Manager{Name: addr, Addr: addr, Transport: dialer(dial)} }
	return &Fetcher{managers: managers, at: at, failed: map[string]uint64{}}
}

// From returns a fetcher that asks these managers, the first one first.
func From(managers []Manager) *Fetcher {
	// The address is not a key: a machine that was reinstalled may have joined before its old member was removed.
	var keys []string
	for i := range managers {
		keys = append(keys, strconv.Itoa(i))
	}
	at := func(key string) Manager { return managers[slices.Index(keys, key)] }
	return &Fetcher{managers: func() []string { return slices.Clone(keys) }, at: at, failed: map[string]uint64{}}
}

// Read calls use with the content of a blob. Damage shows only at the end, so use must keep its result aside until
// Read has returned nil. After damage, use is called again with another manager's copy, and must start afresh.
func (f *Fetcher) Read(ctx context.Context, digest string, use func(io.Reader) error) error {
	for attempt := 1; ; attempt++ {
		if err := f.readOnce(ctx, digest, use); !errors.Is(err, ErrDamaged) || attempt == attempts {
			return err
		}
	}
}

func (f *Fetcher) readOnce(ctx context.Context, digest string, use func(io.Reader) error) error {
	b, err := f.Open(ctx, digest)
	if err != nil {
		return err
	}
	defer b.Close()
	if err = use(b); err != nil && ctx.Err() != nil {
		return err // the connection would notice the end of ctx only a moment later
	}
	// use may have stopped before the end, or at damage that only the digest explains.
	if _, rest := io.Copy(io.Discard, b); rest != nil {
		return rest
	}
	return err
}

// Manifest returns a manifest or an index.
func (f *Fetcher) Manifest(ctx context.Context, digest string) (content []byte, err error) {
	err = f.Read(ctx, digest, func(r io.Reader) (err error) {
		if content, err = io.ReadAll(io.LimitReader(r, maxDocument+1)); len(content) > maxDocument {
			return fmt.Errorf("%s is not a manifest: it is larger than %d MiB", digest, maxDocument>>20)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return content, nil
}

// Needed returns those of the images that run in the cluster or can be rolled back to. See [protocol.PathNeeded].
func (f *Fetcher) Needed(ctx context.Context, images []string) ([]string, error) {
	errs := []error{errors.New("no manager says which images are needed")}
	for _, addr := range f.order() {
		var needed protocol.Images
		err := f.at(addr).Post(ctx, protocol.PathNeeded, protocol.Images{Images: images}, &needed, longTimeout)
		if err == nil {
			return needed.Images, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", addr, err))
	}
	return nil, errors.Join(errs...)
}

// order returns the managers to ask. Those that have failed come last, so that not every blob waits for a dead one.
func (f *Fetcher) order() []string {
	addrs := f.managers()
	f.mu.Lock()
	defer f.mu.Unlock()
	slices.SortStableFunc(addrs, func(a, b string) int { return cmp.Compare(f.failed[a], f.failed[b]) })
	return addrs
}

// recordFailure moves a manager to the end of the order.
func (f *Fetcher) recordFailure(addr string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failures++
	f.failed[addr] = f.failures
}
