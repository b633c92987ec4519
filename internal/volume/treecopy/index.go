package treecopy

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"os"

	"github.com/zeebo/xxh3"
	"golang.org/x/sys/unix"
)

// This file writes and reads the index by which an incremental copy finds changes. An entry is a file's metadata, a
// block record has the hash of a part of its data, and a stamp is a fingerprint of its inode and ctime (stamp.go). They
// are stored as frames, the checksummed records of frames.go.

// blockRecord is the size of a block's offset and hash. Blocks of zeros have no record.
const blockRecord = 8 + 16

// index lists a tree's entries in the order of a walk, each file followed by its blocks. An index lies in a file
// without a name. The digest covers all but the stamps, so equal trees have equal digests.
type index struct {
	file   *os.File
	digest string
}

func (x *index) close() {
	if x != nil {
		x.file.Close()
	}
}

func fromStart(f *os.File) io.Reader { return io.NewSectionReader(f, 0, math.MaxInt64) }

// scratchFile returns a file without a name, of which a crash leaves nothing.
func scratchFile(dir string) (*os.File, error) {
	if f, err := os.OpenFile(cmp.Or(dir, os.TempDir()), os.O_RDWR|unix.O_TMPFILE, 0o600); err == nil {
		return f, nil
	}
	f, err := os.CreateTemp(dir, "treecopy-") // some file systems lack O_TMPFILE
	if err != nil {
		return nil, fmt.Errorf("make a temporary file: %w", err)
	}
	if err := os.Remove(f.Name()); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// indexWriter leaves errors to the flush at the end.
type indexWriter struct {
	frames *frameWriter
	hash   *xxh3.Hasher
	blocks []byte
}

// writeIndex makes an index of what fill adds.
func writeIndex(scratch string, fill func(*indexWriter) error) (*index, error) {
	file, err := scratchFile(scratch)
	if err != nil {
		return nil, err
	}
	w := &indexWriter{frames: newFrameWriter(file), hash: xxh3.New()}
	w.frames.put(frameBegin, formatVersion, nil)
	err = fill(w)
	w.endBlocks()
	digest := w.hash.Sum128().Bytes()
	w.frames.put(frameEnd, 0, digest[:])
	if err == nil {
		err = w.frames.Flush()
	}
	if err != nil {
		file.Close()
		return nil, err
	}
	return &index{file, string(digest[:])}, nil
}

func (w *indexWriter) add(kind byte, stamp int64, body []byte) {
	w.frames.put(kind, stamp, body)
	w.hash.Write(w.frames.header[:5])
	w.hash.Write(body)
}

func (w *indexWriter) addEntry(encoded []byte, stamp int64) {
	w.endBlocks()
	w.add(frameEntry, stamp, encoded)
}

func (w *indexWriter) addBlock(offset int64, hash [16]byte) {
	w.blocks = append(binary.LittleEndian.AppendUint64(w.blocks, uint64(offset)), hash[:]...)
	if len(w.blocks) == 1024*blockRecord {
		w.endBlocks()
	}
}

func (w *indexWriter) endBlocks() {
	if len(w.blocks) > 0 {
		w.add(frameBlocks, 0, w.blocks)
		w.blocks = w.blocks[:0]
	}
}

// indexReader stands on one entry of an index, and on one block of that entry. After an error the reader is done.
type indexReader struct {
	frames  *frameReader
	ahead   frame
	done    bool
	err     error
	entry   entry
	encoded []byte
	stamp   int64
}

// readIndex returns a reader on the first entry. A nil index has no entries.
func readIndex(x *index) *indexReader {
	r := &indexReader{done: x == nil}
	if x != nil {
		r.frames, _, r.err = readFrames(fromStart(x.file))
		r.advance()
		r.nextEntry()
	}
	return r
}

func (r *indexReader) advance() {
	if r.err == nil {
		r.ahead, r.err = r.frames.next()
	}
	if r.err != nil {
		r.ahead = frame{kind: frameEnd}
	}
}

func (r *indexReader) nextEntry() {
	for r.ahead.kind == frameBlocks {
		r.advance()
	}
	if r.done = r.ahead.kind != frameEntry; !r.done {
		r.encoded, r.stamp = append(r.encoded[:0], r.ahead.body...), r.ahead.number
		r.entry, r.err = decodeEntry(r.encoded)
		r.advance()
	}
}

// takeBlock returns the entry's next block if that block begins before an offset.
func (r *indexReader) takeBlock(before int64) (offset int64, hash [16]byte, ok bool) {
	if r.ahead.kind != frameBlocks || len(r.ahead.body) < blockRecord {
		return 0, hash, false
	}
	if offset = int64(binary.LittleEndian.Uint64(r.ahead.body)); offset >= before {
		return 0, hash, false
	}
	hash = [16]byte(r.ahead.body[8:])
	if r.ahead.body = r.ahead.body[blockRecord:]; len(r.ahead.body) == 0 {
		r.advance()
	}
	return offset, hash, true
}
