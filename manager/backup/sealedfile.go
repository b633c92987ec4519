package backup

import (
	"bufio"
	"bytes"
	"crypto/cipher"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"golang.org/x/crypto/chacha20poly1305"
)

// This file writes and reads the encrypted backup file: a plain header with the key derivation, then chunks that are
// each sealed (encrypted and authenticated) and checksummed. The first chunk is the manifest. doc.go has the layout.

const (
	magic     = "miniswarm backup 1\n"
	maxHeader = 4 << 10
	maxChunk  = 128<<20 + chacha20poly1305.Overhead
	lastChunk = 1 << 31 // in a chunk's length
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrSecret means that the key or passphrase is not the one of the backup.
var ErrSecret = errors.New("this is not the key or passphrase of this backup")

// errNotBackup is the cause of a DamageError if the file does not begin like a backup.
var errNotBackup = errors.New("the file is not a backup that this version of miniswarm can read")

// errRead is the cause of a DamageError if the reader has failed. The file itself may be intact.
var errRead = errors.New("cannot read the backup")

// DamageError tells where a backup is damaged or cannot be read.
type DamageError struct {
	// Offset is the position in the file, in bytes, of the part that cannot be read.
	Offset int64
	Err    error
}

func (e *DamageError) Error() string {
	if errors.Is(e.Err, errRead) {
		return fmt.Sprintf("%v (at offset %d); try again, or use another copy", e.Err, e.Offset)
	}
	if errors.Is(e.Err, errNotBackup) {
		return e.Err.Error() + ", or its beginning (offset 0) is damaged; " +
			"use a file that 'miniswarm backup' wrote, and upgrade if a newer version wrote it"
	}
	return fmt.Sprintf("the backup is damaged at offset %d: %v; use another copy or another backup", e.Offset, e.Err)
}
func (e *DamageError) Unwrap() error { return e.Err }

// hintBug ends errors that only a bug can cause.
const hintBug = "; this is a bug in miniswarm, please report it"

// newAEAD returns the cipher of a derived key. Its length is fixed, so only Go's FIPS mode can refuse it.
func newAEAD(key []byte) (cipher.AEAD, error) {
	aead, err := chacha20poly1305.NewX(key)
	if err != nil {
		return nil, fmt.Errorf("%w; miniswarm needs this cipher: remove fips140=only from GODEBUG, "+
			"for this command and for the daemon (then restart it)", err)
	}
	return aead, nil
}

// header is the unencrypted part of the file.
type header struct{ KDF kdf }

// chunkCipher seals and opens the chunks of one file.
type chunkCipher struct {
	aead cipher.AEAD
	head []byte // additional data of every chunk
	n    uint64 // number of the next chunk
}

// nonce returns the nonce of the next chunk. It is never used twice: every file has its own key and every chunk its own
// number.
func (s *chunkCipher) nonce(last bool) []byte {
	nonce := make([]byte, chacha20poly1305.NonceSizeX)
	binary.BigEndian.PutUint64(nonce, s.n)
	if last {
		nonce[len(nonce)-1] = 1
	}
	return nonce
}

// Writer writes a backup. It must not be used concurrently.
type Writer struct {
	w      io.Writer
	cipher chunkCipher
}

// NewWriter writes the header and the manifest of a backup.
func NewWriter(w io.Writer, secret Secret, m Manifest) (*Writer, error) {
	h := header{KDF: secret.kdf()}
	key, err := secret.derive(h.KDF)
	if err != nil {
		return nil, fmt.Errorf("cannot write the backup: %w"+hintBug, err)
	}
	aead, err := newAEAD(key)
	if err != nil {
		return nil, fmt.Errorf("cannot write the backup: %w", err)
	}
	head, err := json.Marshal(h)
	if err != nil {
		return nil, fmt.Errorf("cannot write the backup: %w"+hintBug, err)
	}
	manifest, err := json.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("cannot write the backup: %w"+hintBug, err)
	}
	b := &Writer{w: w, cipher: chunkCipher{aead: aead, head: head}}
	if _, err := fmt.Fprintf(w, "%s%s %08x\n", magic, head, crc32.Checksum(head, castagnoli)); err != nil {
		return nil, fmt.Errorf("cannot write the backup: %w", err)
	}
	return b, b.Put(manifest, false)
}

// Put writes a chunk of the content. last marks the end of the backup.
func (b *Writer) Put(chunk []byte, last bool) error {
	var head [8]byte
	sealed := b.cipher.aead.Seal(nil, b.cipher.nonce(last), chunk, b.cipher.head)
	b.cipher.n++
	size := uint32(len(sealed))
	if last {
		size |= lastChunk
	}
	binary.BigEndian.PutUint32(head[:], size)
	binary.BigEndian.PutUint32(head[4:], checksum(head[:4], sealed))
	for _, part := range [][]byte{head[:], sealed} {
		if _, err := b.w.Write(part); err != nil {
			return fmt.Errorf("cannot write the backup: %w", err)
		}
	}
	return nil
}

// checksum returns the checksum of a chunk's length and sealed bytes.
func checksum(length, sealed []byte) uint32 {
	return crc32.Update(crc32.Checksum(length, castagnoli), castagnoli, sealed)
}

// chunkReader reads the sealed chunks of a file and checks their checksums. It needs no key. Its errors are
// DamageErrors.
type chunkReader struct {
	r      *bufio.Reader
	offset int64
	h      header
	head   []byte
	ended  bool // the last chunk was read
}

// newChunkReader reads the header of a file.
func newChunkReader(r io.Reader) (*chunkReader, error) {
	f := &chunkReader{r: bufio.NewReaderSize(r, 128<<10)}
	begin := make([]byte, len(magic))
	if _, err := io.ReadFull(f.r, begin); err != nil || string(begin) != magic {
		return nil, f.damage(readError(err, errNotBackup))
	}
	f.offset = int64(len(magic))
	line, err := f.r.ReadSlice('\n')
	if err != nil || len(line) > maxHeader {
		return nil, f.damage(readError(err, errors.New("the end of the header is missing")))
	}
	at := bytes.LastIndexByte(line, ' ')
	if at < 0 || string(line[at:]) != fmt.Sprintf(" %08x\n", crc32.Checksum(line[:at], castagnoli)) {
		return nil, f.damage(errors.New("the checksum of the header is wrong"))
	}
	f.head = bytes.Clone(line[:at])
	if err := json.Unmarshal(f.head, &f.h); err != nil {
		return nil, f.damage(fmt.Errorf("its header is unreadable (%w)", err))
	}
	f.offset += int64(len(line))
	return f, nil
}

// next returns the sealed bytes of the next chunk, and io.EOF after the last one. The caller calls skip when it has
// used the chunk, so that errors have the offset of the chunk.
func (f *chunkReader) next() ([]byte, error) {
	var head [8]byte
	n, err := io.ReadFull(f.r, head[:])
	switch {
	case n == 0 && errors.Is(err, io.EOF) && f.ended:
		return nil, io.EOF
	case f.ended && n > 0:
		return nil, f.damage(errors.New("there is more data after the end of the backup"))
	case err != nil:
		return nil, f.damage(readError(err, errCutOff))
	}
	length := binary.BigEndian.Uint32(head[:])
	size := int64(length &^ lastChunk)
	if size < chacha20poly1305.Overhead || size > maxChunk {
		return nil, f.damage(fmt.Errorf("invalid chunk length %d", size))
	}
	// Memory is allocated as the bytes arrive, because a damaged length may be huge.
	var sealed bytes.Buffer
	if _, err := io.CopyN(&sealed, f.r, size); err != nil {
		return nil, f.damage(readError(err, errCutOff))
	}
	if sum := checksum(head[:4], sealed.Bytes()); sum != binary.BigEndian.Uint32(head[4:]) {
		return nil, f.damage(fmt.Errorf("the data has the checksum %08x instead of %08x",
			sum, binary.BigEndian.Uint32(head[4:])))
	}
	f.ended = length&lastChunk != 0
	return sealed.Bytes(), nil
}

func (f *chunkReader) skip(sealed []byte) { f.offset += int64(8 + len(sealed)) }

func (f *chunkReader) damage(err error) error { return &DamageError{f.offset, err} }

// readError returns err as an errRead if the reader has failed. Otherwise the file is at fault, and it returns damage.
func readError(err, damage error) error {
	ended := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	if err == nil || ended || errors.Is(err, bufio.ErrBufferFull) {
		return damage
	}
	return fmt.Errorf("%w: %w", errRead, err)
}

var errCutOff = errors.New("the rest of the file is missing")

// Reader reads a backup. It must not be used concurrently.
type Reader struct {
	f        *chunkReader
	cipher   chunkCipher
	manifest Manifest
}

// NewReader opens a backup and reads its manifest. The error matches [ErrSecret] if the secret is wrong, and is a
// [*DamageError] if the file is damaged.
func NewReader(r io.Reader, secret Secret) (*Reader, error) {
	f, err := newChunkReader(r)
	if err != nil {
		return nil, err
	}
	key, err := secret.derive(f.h.KDF)
	if err != nil {
		return nil, fmt.Errorf("cannot open the backup: %w", err)
	}
	aead, err := newAEAD(key)
	if err != nil {
		return nil, fmt.Errorf("cannot open the backup: %w", err)
	}
	b := &Reader{f: f, cipher: chunkCipher{aead: aead, head: f.head}}
	at := f.offset
	manifest, err := b.Next()
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(manifest, &b.manifest); err != nil {
		return nil, &DamageError{at, fmt.Errorf("its description is unreadable (%w)", err)}
	}
	return b, nil
}

// Manifest returns the description of the backup.
func (b *Reader) Manifest() Manifest { return b.manifest }

// Offset returns how many bytes of the file have been read.
func (b *Reader) Offset() int64 { return b.f.offset }

// Next returns the next chunk of the content, and io.EOF after the last one. Any other error is a [*DamageError] or
// matches [ErrSecret]; then the chunks that were read before must not be used either.
func (b *Reader) Next() ([]byte, error) {
	sealed, err := b.f.next()
	if err != nil {
		return nil, err
	}
	chunk, err := b.cipher.aead.Open(nil, b.cipher.nonce(b.f.ended), sealed, b.cipher.head)
	switch {
	case err != nil && b.cipher.n == 0:
		// The checksum is correct, so the key is wrong.
		return nil, fmt.Errorf("%w; use the recovery key that 'miniswarm backup' printed for this file, "+
			"or the --key-file that the backup was made with", ErrSecret)
	case err != nil:
		return nil, b.f.damage(errors.New("the data was changed after it was written"))
	}
	b.cipher.n++
	b.f.skip(sealed)
	return chunk, nil
}

// Check reads a backup without its secret and compares all checksums. It returns the size of the file. It finds
// accidental damage and incomplete files; changes made on purpose are only found with the secret. Errors are
// [*DamageError].
func Check(r io.Reader) (size int64, err error) {
	f, err := newChunkReader(r)
	for err == nil {
		var sealed []byte
		if sealed, err = f.next(); err == nil {
			f.skip(sealed)
		}
	}
	if errors.Is(err, io.EOF) {
		return f.offset, nil
	}
	return 0, err
}
