package archive

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"maps"
	"slices"
	"strings"

	"filippo.io/age"

	"github.com/miniswarm/miniswarm/internal/base/keyderivation"
)

// This file reads and verifies a full backup as a stream. The backup is a tar archive of parts: the index, the
// cluster's state, image blobs, volumes and the end. A seal, a SHA-256 with an HMAC, follows each part, so that a part
// can be trusted as soon as it is read. doc.go describes the format.

const (
	ageMagic = "age-encryption.org/"
	// maxJSON bounds the index and the end.
	maxJSON = 64 << 20
)

var (
	// ErrKey means that the key does not open the backup.
	ErrKey = errors.New("wrong key or passphrase for this backup")
	// ErrNeedsKey means that the backup is encrypted, and no key was given.
	ErrNeedsKey = errors.New("the backup is encrypted")

	errSeal = errors.New("the data was changed after it was written")
)

// Detect reports whether r begins like a full backup, and not like a file with only the state. It consumes nothing.
func Detect(r *bufio.Reader) bool { return begins(r, ageMagic) || begins(r, indexName+"\x00") }

func begins(r *bufio.Reader, magic string) bool {
	start, _ := r.Peek(len(magic)) // the next read repeats an error
	return string(start) == magic
}

// Reader reads a backup. It must not be used concurrently.
type Reader struct {
	in    io.Reader // adds to sum
	sum   hash.Hash
	key   sealKey // nil if only checksums are compared
	sums  map[string]string
	parts map[string]Part // those that may still come, by name
	part  *Part
	index Index
	end   End
	err   error // io.EOF after the end

	volumes []Volume // see Volumes
	peeked  bool     // Next returns part again
}

// Part is the state, a blob or a volume. Reading it gives the sealed file, the blob's bytes, or a tar archive for
// 'volume import'. io.EOF, and the end mark of that tar archive, come only when the part's seal is found right.
// A volume may come again: see [ErrDiscarded] and [Reader.Volumes].
type Part struct {
	// One of the three is set.
	State  bool
	Blob   *Blob
	Volume *Volume

	r       *Reader
	name    string
	pending []byte // is given out before data
	data    int64  // bytes to pass on from the backup
	skip    int64  // padding after them
	sealed  bool
	final   bool // see Final
}

// NewReader reads the index. With an empty key it opens only a plain backup, and finds damage but no forgery.
func NewReader(source io.Reader, key string) (*Reader, error) {
	in, err := decrypt(bufio.NewReaderSize(source, 64<<10), key)
	if err != nil {
		return nil, err
	}
	if !begins(in, indexName+"\x00") {
		return nil, errors.New("the file is not a backup that 'miniswarm backup --all' wrote, or its beginning is damaged")
	}
	r := &Reader{sum: sha256.New(), sums: map[string]string{}, parts: map[string]Part{stateName: {State: true}}}
	r.in = io.TeeReader(in, r.sum)
	if err := r.readIndex(key); err != nil {
		return nil, err
	}
	for _, b := range r.index.Blobs {
		r.parts[b.path()] = Part{Blob: &b}
	}
	for _, v := range r.index.Volumes {
		r.parts[v.Dir] = Part{Volume: &v}
	}
	return r, nil
}

func decrypt(in *bufio.Reader, key string) (*bufio.Reader, error) {
	if !begins(in, ageMagic) {
		return in, nil
	}
	identity, err := age.NewScryptIdentity(key)
	if err != nil { // only an empty key is refused
		return nil, ErrNeedsKey
	}
	identity.SetMaxWorkFactor(maxWorkFactor)
	plain, err := age.Decrypt(in, boundedIdentity{identity})
	if _, wrong := errors.AsType[*age.NoIdentityMatchError](err); wrong {
		return nil, fmt.Errorf("%w; use the key that the backup was made with", ErrKey)
	} else if err != nil {
		return nil, damaged("its beginning", err)
	}
	return bufio.NewReader(plain), nil
}

// boundedIdentity derives its key through [keyderivation.Run]. Reading the header may take long, and stays outside.
type boundedIdentity struct{ age.Identity }

// Unwrap implements [age.Identity].
func (b boundedIdentity) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	return keyderivation.Run(func() ([]byte, error) { return b.Identity.Unwrap(stanzas) })
}

func (r *Reader) readIndex(key string) error {
	e, err := readEntry(r.in)
	if err != nil {
		return damaged(indexName, err)
	}
	seal, err := r.readJSON(e, &r.index)
	if err != nil {
		return damaged(indexName, err)
	}
	if r.index.Format > format {
		return errors.New("the backup was written by a newer version of miniswarm; upgrade miniswarm on this machine")
	}
	if key == "" {
		return nil
	}
	// The salt is in the index, so its seal is the only one that is authenticated late.
	if r.key, err = newSealKey(key, r.index.ClusterID); err != nil {
		return fmt.Errorf("cannot open the backup: %w", err)
	}
	if !hmac.Equal([]byte(seal), []byte(r.key.comment(r.sums[indexName]))) {
		return fmt.Errorf("%w, or the backup was changed; use the key that the backup was made with", ErrKey)
	}
	return nil
}

// Index returns the backup's index.
func (r *Reader) Index() Index { return r.index }

// End returns the backup's end, once Next has returned io.EOF.
func (r *Reader) End() End { return r.end }

// Next reads what is left of the current part, and returns the next. The state is the first. The error is io.EOF when
// the entire backup is read and verified, also if it is incomplete: see [Reader.End].
func (r *Reader) Next() (*Part, error) {
	if r.peeked {
		r.peeked = false
		return r.part, nil
	}
	if r.part != nil && r.err == nil {
		_, _ = io.Copy(io.Discard, r.part) // sets r.err
	}
	if r.err != nil {
		return nil, r.err
	}
	if r.part, r.err = r.next(); r.err != nil && r.err != io.EOF {
		r.err = damaged(fmt.Sprintf("part %d", len(r.sums)+1), r.err)
	}
	return r.part, r.err
}

func (r *Reader) next() (*Part, error) {
	e, err := readEntry(r.in)
	if err != nil || e == nil {
		return nil, cmp.Or(err, io.ErrUnexpectedEOF)
	}
	if e.name() == endName {
		return nil, cmp.Or(r.readEnd(e), io.EOF)
	}
	if i := slices.IndexFunc(r.volumes, func(v Volume) bool { return v.discardMark() == e.name() }); i >= 0 {
		if err := r.discard(r.volumes[i], e.name()); err != nil {
			return nil, err
		}
		return r.next()
	}
	p, ok := r.parts[e.name()] // a volume begins with its directory
	if !ok {
		return nil, fmt.Errorf("the index does not list %q", e.name())
	}
	delete(r.parts, e.name())
	p.r, p.name = r, e.name()
	if p.Volume != nil {
		r.volumes = append(r.volumes, *p.Volume)
	}
	return &p, p.begin(e)
}

func (r *Reader) readEnd(e *entry) error {
	sums := maps.Clone(r.sums)
	if _, err := r.readJSON(e, &r.end); err != nil {
		return err
	}
	if !maps.Equal(sums, r.end.Checksums) {
		return errors.New("parts were removed or exchanged")
	}
	want := trailer(r.index.Format)
	// Only at the end of its input does age know that nothing is cut off.
	rest, err := io.ReadAll(io.LimitReader(r.in, int64(len(want))+1))
	if err == nil && !bytes.Equal(rest, want) {
		err = errors.New("the last bytes are wrong")
	}
	return err
}

// readJSON reads a part that is a JSON file, and returns the text of its seal.
func (r *Reader) readJSON(e *entry, v any) (seal string, err error) {
	if e.size > maxJSON {
		return "", errHeader
	}
	text := make([]byte, e.size+padding(e.size))
	if err := readFull(r.in, text); err != nil {
		return "", err
	}
	if e, err = r.nextInPart(e.name()); err != nil {
		return "", err
	}
	if !e.isSeal() {
		return "", errHeader
	}
	return e.records["comment"], json.Unmarshal(bytes.TrimRight(text, "\x00"), v)
}

// nextInPart returns the next entry of a part. If that is its seal, it is checked.
func (r *Reader) nextInPart(name string) (*entry, error) {
	sum := r.sum.Sum(nil)
	var raw bytes.Buffer
	e, err := readEntry(io.TeeReader(r.in, &raw))
	if err != nil || e == nil {
		return nil, cmp.Or(err, errHeader)
	}
	if !e.isSeal() {
		return e, nil
	}
	r.sums[name] = hex.EncodeToString(sum)
	r.sum.Reset()
	comment := e.records["comment"]
	if r.key != nil {
		comment = r.key.comment(r.sums[name])
	}
	if !strings.HasPrefix(comment, r.sums[name]+" ") || !hmac.Equal(raw.Bytes(), encodeSeal(comment)) {
		return nil, errSeal
	}
	return e, nil
}

// begin prepares to give out an entry.
func (p *Part) begin(e *entry) error {
	if p.Volume == nil {
		p.data, p.skip = e.size, padding(e.size)
		return nil
	}
	err := e.move(p.name, "./")
	p.pending, p.data = e.encode(), e.size+padding(e.size)
	return err
}

func (p *Part) Read(b []byte) (int, error) {
	if p.r.err != nil && !p.sealed {
		return 0, p.r.err
	}
	n, err := p.read(b)
	if err == io.EOF && p.Volume != nil && p.r.Discarded(*p.Volume) {
		return n, ErrDiscarded
	}
	if err != nil && err != io.EOF {
		err = damaged(p.name, err)
		p.r.err = err
	}
	return n, err
}

func (p *Part) read(b []byte) (int, error) {
	for {
		switch {
		case len(p.pending) > 0:
			n := copy(b, p.pending)
			p.pending = p.pending[n:]
			return n, nil
		case p.data > 0:
			n, err := p.r.in.Read(b[:min(int64(len(b)), p.data)])
			p.data -= int64(n)
			return n, unexpected(err)
		case p.sealed:
			return 0, io.EOF
		}
		if err := p.advance(); err != nil {
			return 0, err
		}
	}
}

func (p *Part) advance() error {
	if _, err := io.CopyN(io.Discard, p.r.in, p.skip); err != nil {
		return unexpected(err)
	}
	e, err := p.r.nextInPart(p.name)
	switch {
	case err != nil:
		return err
	case e.isSeal():
		if p.sealed = true; p.final {
			p.r.skipBatch(*p.Volume)
		}
		if p.Volume != nil && !p.r.Discarded(*p.Volume) {
			p.pending = zeros[:]
		}
		return nil
	case p.Volume == nil:
		return errHeader
	case e.name() == p.Volume.discardMark():
		err := p.r.discard(*p.Volume, p.name)
		p.sealed = err == nil
		return err
	}
	return p.begin(e)
}

func damaged(where string, err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("the backup is truncated in %s: %w; use another copy or another backup", where, err)
	}
	return fmt.Errorf("the backup is damaged or unreadable in %s: %w; use another copy or another backup", where, err)
}
