package archive

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash"
	"io"
	"sync"

	"filippo.io/age"

	"github.com/miniswarm/miniswarm/internal/base/keyderivation"
)

// This file writes a full backup as a tar stream, which age may encrypt. Each item is a part, and is followed by a
// seal: its SHA-256 with an HMAC. doc.go describes the format.

const (
	bufferSize = 1 << 20
	// maxSparseMap is the most that archive/tar reads.
	maxSparseMap = 1 << 20
)

// Writer writes a backup: the state, the blobs, the volumes, and the end. It must not be used concurrently.
type Writer struct {
	index     Index
	key       sealKey
	encrypted io.WriteCloser // nil in a plain backup
	out       io.Writer
	// The sum of a buffer is made while it is written and the other one is filled. Without SHA instructions, that takes
	// as long as all the rest.
	buffer, other []byte
	summing       sync.WaitGroup

	sum  hash.Hash // of the part that is being written; it may be used after summing.Wait
	open bool      // some of that part is written
	sums map[string]string
	err  error // of the destination

	remaining int64    // bytes that the current entry still lacks
	begun     []Volume // in order, without those that were discarded
}

// NewWriter writes the index. key is the text of the recovery key or passphrase. plain leaves out the encryption.
func NewWriter(dest io.Writer, key string, index Index, plain bool) (_ *Writer, err error) {
	index.Format, index.Volumes = format, withDirs(index.Volumes)
	w := &Writer{index: index, out: dest, sum: sha256.New(), sums: map[string]string{}}
	w.buffer, w.other = make([]byte, 0, bufferSize), make([]byte, 0, bufferSize)
	if !plain {
		recipient, err := age.NewScryptRecipient(key)
		if err != nil {
			return nil, fmt.Errorf("cannot encrypt the backup: %w", err)
		}
		recipient.SetWorkFactor(workFactor)
		w.encrypted, err = keyderivation.Run(func() (io.WriteCloser, error) { return age.Encrypt(dest, recipient) })
		if err != nil {
			return nil, fmt.Errorf("cannot write the backup: %w", err)
		}
		w.out = w.encrypted
	}
	if w.key, err = newSealKey(key, index.ClusterID); err != nil {
		return nil, fmt.Errorf("cannot seal the backup: %w", err)
	}
	return w, w.json(indexName, index)
}

// Index returns the index as it was written.
func (w *Writer) Index() Index { return w.index }

// State writes the file with the cluster's state, which package manager/backup has already sealed in its own format.
func (w *Writer) State(sealed []byte) error {
	return w.file(stateName, int64(len(sealed)), bytes.NewReader(sealed))
}

// Blob writes a blob of the index.
func (w *Writer) Blob(b Blob, content io.Reader) error { return w.file(b.path(), b.Size, content) }

// Volume writes one of the volumes of [Writer.Index]. It reads export, the archive of 'volume export', up to its
// end mark, which the node sends only if the data is of one moment. Another archive may follow.
func (w *Writer) Volume(v Volume, export io.Reader) error {
	for {
		e, err := readEntry(export)
		if err != nil {
			return err
		}
		if e == nil {
			break
		}
		if err := w.entry(v, e, export); err != nil {
			return err
		}
	}
	if err := readFull(export, make([]byte, blockSize)); err != nil {
		return err
	}
	return w.seal(v.Dir)
}

func (w *Writer) entry(v Volume, e *entry, export io.Reader) error {
	if err := e.move("./", v.Dir); err != nil {
		return err
	}
	var start []byte
	if e.isSparse() { // its data begins with a map, and tar would fail on one that Discard has filled with zeros
		e.inlineSize()
		start = make([]byte, min(e.size, maxSparseMap))
		if err := readFull(export, start); err != nil {
			return err
		}
	}
	if !w.open {
		w.begun = append(w.begun, v)
	}
	w.write(e.encode())
	w.write(start)
	return w.copy(export, e.size+padding(e.size)-int64(len(start)))
}

// Err returns the error of the destination, which no retry can fix.
func (w *Writer) Err() error { return w.err }

// Broken reports whether the backup cannot go on after an error. If a part fails before its first byte, it can.
func (w *Writer) Broken() bool { return w.open || w.err != nil }

// Close writes the end. It does not close the destination.
func (w *Writer) Close(end End) error {
	end.Complete, end.Checksums = len(end.Missing)+len(end.Inconsistent) == 0, w.sums
	if err := w.json(endName, end); err != nil {
		return err
	}
	w.write(trailer(format))
	if w.flush(); w.encrypted != nil && w.err == nil {
		w.recordError(w.encrypted.Close())
	}
	return w.err
}

func (w *Writer) json(name string, v any) error {
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", name, err)
	}
	return w.file(name, int64(len(text)), bytes.NewReader(text))
}

func (w *Writer) file(name string, size int64, content io.Reader) error {
	w.write(newFile(name, size).encode())
	if err := w.copy(content, size); err != nil {
		return err
	}
	w.write(zeros[:padding(size)])
	return w.seal(name)
}

func (w *Writer) copy(r io.Reader, size int64) error {
	for w.remaining = size; w.remaining > 0 && w.err == nil; {
		free := w.freeBuffer()
		n, err := r.Read(free[:min(w.remaining, int64(len(free)))])
		w.buffer = w.buffer[:len(w.buffer)+n]
		if w.remaining -= int64(n); err != nil && (w.remaining > 0 || err != io.EOF) {
			return unexpected(err)
		}
	}
	return w.err
}

func (w *Writer) seal(name string) error {
	w.flush()
	w.summing.Wait()
	w.sums[name] = hex.EncodeToString(w.sum.Sum(nil))
	w.sum.Reset()
	w.send(encodeSeal(w.key.comment(w.sums[name])))
	w.open = false
	return w.err
}

func (w *Writer) write(p []byte) {
	if len(w.buffer)+len(p) > cap(w.buffer) {
		w.flush()
	}
	w.buffer, w.open = append(w.buffer, p...), true
}

// freeBuffer returns the free end of the buffer, which is not empty.
func (w *Writer) freeBuffer() []byte {
	if len(w.buffer) == cap(w.buffer) {
		w.flush()
	}
	return w.buffer[len(w.buffer):cap(w.buffer)]
}

func (w *Writer) flush() {
	full := w.buffer
	w.summing.Wait()
	w.summing.Go(func() { w.sum.Write(full) })
	w.buffer, w.other = w.other[:0], full
	w.send(full)
}

func (w *Writer) send(p []byte) {
	if w.err == nil {
		_, err := w.out.Write(p)
		w.recordError(err)
	}
}

func (w *Writer) recordError(err error) {
	if err != nil && w.err == nil {
		w.err = fmt.Errorf("cannot write the backup: %w", err)
	}
}
