package codec

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// Castagnoli is the table of the CRC-32C, which snapshots and the write-ahead log use.
var Castagnoli = crc32.MakeTable(crc32.Castagnoli)

// maxChunk bounds the memory that a damaged length can cost.
const maxChunk = 128 << 20

// WriteChunk writes a chunk as its length (4 bytes, big endian), its CRC-32C (4 bytes) and its content.
func WriteChunk(w io.Writer, chunk []byte) error {
	var head [8]byte
	binary.BigEndian.PutUint32(head[:], uint32(len(chunk)))
	binary.BigEndian.PutUint32(head[4:], crc32.Checksum(chunk, Castagnoli))
	if _, err := w.Write(head[:]); err != nil {
		return err
	}
	_, err := w.Write(chunk)
	return err
}

// ReadChunk reads a chunk that [WriteChunk] has written. It returns io.EOF if the input has ended before the chunk, and
// io.ErrUnexpectedEOF if it ends within.
func ReadChunk(r io.Reader) ([]byte, error) {
	var head [8]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(head[:])
	if size > maxChunk {
		return nil, fmt.Errorf("damaged data: chunk length %d exceeds the limit of %d", size, maxChunk)
	}
	chunk := make([]byte, size)
	if _, err := io.ReadFull(r, chunk); errors.Is(err, io.EOF) {
		return nil, io.ErrUnexpectedEOF
	} else if err != nil {
		return nil, err
	}
	if sum := crc32.Checksum(chunk, Castagnoli); sum != binary.BigEndian.Uint32(head[4:]) {
		return nil, fmt.Errorf("damaged data: checksum is %08x, want %08x", sum, binary.BigEndian.Uint32(head[4:]))
	}
	return chunk, nil
}
