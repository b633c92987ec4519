package treecopy

import (
	"bufio"
	"encoding/binary"
	"io"
	"slices"

	"github.com/zeebo/xxh3"
)

// A pass is one round of incremental copying. An index lists a tree's files and block hashes, with a stamp for each
// file: a fingerprint that shows whether it has changed (stamp.go). Passes and indexes are encoded as sequences of
// checksummed frames. Each frame has a kind, a number and a body:
const (
	frameBegin  = 'H' // the format's version; in a pass, the digest of the tree that the pass changes
	frameEntry  = 'E' // in a pass the access time, in an index the stamp; an entry
	framePatch  = 'P' // like frameEntry, for a file that keeps its other blocks
	frameRemove = 'R' // no number; a path
	frameData   = 'D' // an offset in the last file; data
	frameHole   = 'O' // the offset of a block of zeros in the last file
	frameBlocks = 'B' // no number; offsets and hashes of the last file's blocks
	frameEnd    = 'Z' // no number; the digest of the tree

	formatVersion = 1
	headerSize    = 1 + 4 + 8 + 8 // kind, length, number, checksum
	maxFrame      = 4 << 20
)

type frame struct {
	kind   byte
	number int64
	body   []byte
}

func checksum(header, body []byte) uint64 { return xxh3.Hash(header[:13]) ^ xxh3.Hash(body) }

// frameWriter keeps its first error, as a bufio.Writer does. A later write or the flush returns it again.
type frameWriter struct {
	*bufio.Writer
	header [headerSize]byte
}

func newFrameWriter(w io.Writer) *frameWriter {
	return &frameWriter{Writer: bufio.NewWriterSize(w, 128<<10)}
}

func (w *frameWriter) put(kind byte, number int64, body []byte) error {
	h := w.header[:]
	h[0] = kind
	binary.LittleEndian.PutUint32(h[1:], uint32(len(body)))
	binary.LittleEndian.PutUint64(h[5:], uint64(number))
	binary.LittleEndian.PutUint64(h[13:], checksum(h, body))
	w.Write(h)
	_, err := w.Write(body)
	return err
}

type frameReader struct {
	r      *bufio.Reader
	header [headerSize]byte
	body   []byte
}

// readFrames reads the first frame, and returns its digest.
func readFrames(r io.Reader) (*frameReader, string, error) {
	frames := &frameReader{r: bufio.NewReaderSize(r, 64<<10)}
	f, err := frames.next()
	if err == nil && (f.kind != frameBegin || f.number != formatVersion) {
		err = malformed("the other node runs a version with a different copy format")
	}
	return frames, string(f.body), err
}

// next returns a frame whose body is valid until the next call.
func (r *frameReader) next() (frame, error) {
	h := r.header[:]
	if err := r.fill(h); err != nil {
		return frame{}, err
	}
	size := binary.LittleEndian.Uint32(h[1:])
	if size > maxFrame {
		return frame{}, malformed("a frame has %d bytes", size)
	}
	r.body = slices.Grow(r.body[:0], int(size))[:size]
	if err := r.fill(r.body); err != nil {
		return frame{}, err
	}
	if binary.LittleEndian.Uint64(h[13:]) != checksum(h, r.body) {
		return frame{}, malformed("a frame has a wrong checksum")
	}
	return frame{h[0], int64(binary.LittleEndian.Uint64(h[5:])), r.body}, nil
}

func (r *frameReader) fill(p []byte) error {
	_, err := io.ReadFull(r.r, p)
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// each calls visit for the frames before the end, and returns the end's digest.
func (r *frameReader) each(m *meter, visit func(frame) error) (string, error) {
	for {
		if err := m.tick(); err != nil {
			return "", err
		}
		f, err := r.next()
		if err != nil || f.kind == frameEnd {
			return string(f.body), err
		}
		if err := visit(f); err != nil {
			return "", err
		}
	}
}
