package blobfetch

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// This file downloads one blob of a stored image, and verifies its digest. If a manager fails, the next one continues
// at the same offset. A round asks each manager once.

var validDigest = regexp.MustCompile(`^sha256:[0-9a-f]{64}$`)

// Blob is the content of a blob, read from one manager after the other. It is for one goroutine.
type Blob struct {
	// Size is the length in bytes.
	Size int64

	f      *Fetcher
	ctx    context.Context
	digest string

	hash   hash.Hash
	offset int64
	err    error // ends reading

	from    *response // nil between two managers
	addr    string    // of from
	senders []string
	queue   []string         // managers that were not asked in this round
	causes  map[string]error // why the others did not serve
	// roundBegan is the offset at the beginning of the round. Only a round without progress ends reading.
	roundBegan     int64
	useLongTimeout bool // all managers have failed once, so the long timeout applies
}

// Open opens a blob. The blob must be closed, and ends with ctx. Its Read returns [ErrDamaged] in the place of io.EOF
// if the bytes were wrong; opening it again then begins with another manager.
func (f *Fetcher) Open(ctx context.Context, digest string) (*Blob, error) {
	if !validDigest.MatchString(digest) {
		return nil, fmt.Errorf("%q is not a digest of the form sha256:HEX", digest)
	}
	b := &Blob{f: f, ctx: ctx, digest: digest, hash: sha256.New(), queue: f.order(), causes: map[string]error{}}
	if err := b.connect(); err != nil {
		return nil, err
	}
	return b, nil
}

// Read implements io.Reader. The last bytes come together with the result of the check.
func (b *Blob) Read(p []byte) (n int, err error) {
	for n == 0 && b.err == nil && len(p) > 0 {
		if b.from == nil {
			b.err = b.connect()
		} else if n = b.receive(p); b.offset == b.Size {
			b.err = b.verify()
		}
	}
	return n, b.err
}

// Close ends the connection.
func (b *Blob) Close() {
	if b.from != nil {
		b.from.close()
		b.from = nil
	}
}

func (b *Blob) receive(p []byte) int {
	n, err := b.from.Read(p)
	b.hash.Write(p[:n])
	b.offset += int64(n)
	if n > 0 && !slices.Contains(b.senders, b.addr) {
		b.senders = append(b.senders, b.addr)
	}
	if err != nil && b.offset < b.Size {
		b.Close()
		b.failed(b.addr, err)
	}
	return n
}

// connect finds a manager that sends the rest.
func (b *Blob) connect() error {
	for b.ctx.Err() == nil {
		if len(b.queue) == 0 && !b.nextRound() {
			return b.failure()
		}
		b.addr, b.queue = b.queue[0], b.queue[1:]
		r := request{method: http.MethodGet, path: protocol.PathBlobs + b.digest, offset: b.offset,
			timeout: shortTimeout, stride: blobStride}
		if b.useLongTimeout {
			r.timeout = longTimeout
		}
		a, err := b.f.at(b.addr).do(b.ctx, r)
		if err == nil && a.response.ContentLength < 0 {
			a.close()
			err = errors.New("its response has no content length")
		}
		if err == nil {
			b.from, b.Size = a, b.offset+a.response.ContentLength
			return nil
		}
		b.failed(b.addr, err)
	}
	return context.Cause(b.ctx)
}

// nextRound reports whether asking all managers again may help.
func (b *Blob) nextRound() bool {
	slow := slices.Contains(slices.Collect(maps.Values(b.causes)), errSlow)
	if b.offset == b.roundBegan && (b.useLongTimeout || !slow) {
		return false
	}
	b.queue, b.roundBegan, b.useLongTimeout = b.f.order(), b.offset, true
	return len(b.queue) > 0
}

func (b *Blob) failed(addr string, err error) {
	b.causes[addr] = err
	if !lacks(err) && b.ctx.Err() == nil {
		b.f.recordFailure(addr)
	}
}

// lacks reports whether a manager has responded that it has no such blob, or one that is too short.
func lacks(err error) bool {
	r, ok := errors.AsType[*apierror.Error](err)
	return ok && (r.Status == http.StatusNotFound || r.Status == http.StatusRequestedRangeNotSatisfiable)
}

// failure says why no manager serves the blob.
func (b *Blob) failure() error {
	var causes []string
	for _, addr := range slices.Sorted(maps.Keys(b.causes)) {
		if err := b.causes[addr]; !lacks(err) {
			causes = append(causes, fmt.Sprintf("manager %s: %v", b.f.at(addr).Name, err))
		}
	}
	switch {
	case len(b.causes) == 0:
		causes = []string{"this node knows no manager"}
	case len(causes) == 0:
		return fmt.Errorf("blob %.19s: %w", b.digest, ErrMissing)
	}
	return fmt.Errorf("blob %.19s: %w (%s)", b.digest, ErrUnreachable, strings.Join(causes, "; "))
}

// verify returns io.EOF if the bytes were right.
func (b *Blob) verify() error {
	b.Close()
	if fmt.Sprintf("sha256:%x", b.hash.Sum(nil)) == b.digest {
		return io.EOF
	}
	if len(b.senders) == 0 { // its copy is empty
		b.senders = []string{b.addr}
	}
	// A sender that has broken off is the more likely cause, and is asked last.
	names := make([]string, len(b.senders))
	for i, addr := range slices.Backward(b.senders) {
		b.f.recordFailure(addr)
		m := b.f.at(addr)
		names[i] = m.Name
		_ = m.Post(b.ctx, protocol.PathDamaged+b.digest, nil, nil, shortTimeout) // or the next reader reports it
	}
	return fmt.Errorf("blob %.19s from %s: %w", b.digest, strings.Join(names, " and "), ErrDamaged)
}
