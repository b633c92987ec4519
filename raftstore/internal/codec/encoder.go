package codec

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file has the primitives of the binary format of Raft log entries and snapshots: varints, strings and times. A
// shared value, such as the spec of a service's tasks, is written once and then referred to by number (sharedcodec.go).

// maxDepth bounds how deeply values may nest, so that no input can exhaust the stack. Docker's types need about ten.
const maxDepth = 64

// ErrTruncated means that the data ends in the middle of a value.
var ErrTruncated = errors.New("unexpected end of data")

// encoder appends values to buf. One encoder serves one transaction or one snapshot, in which a repeated value is
// written once. The encoded objects must stay alive and unchanged until the encoder has finished.
type encoder struct {
	buf []byte
	// byMemory finds a shared value by the bytes of its memory, pointers included: objects are immutable, so equal
	// memory means equal value. This saves encoding the same value again.
	byMemory map[string]uint64
	// byContent finds a shared value by its encoding, for equal values at different addresses.
	byContent map[string]uint64
	shared    uint64
	// feature is the newest feature among the written fields and object kinds. A manager needs its level to decode
	// them.
	feature cluster.Feature
}

// reset prepares the encoder for the next transaction. The former buf belongs to the caller of EncodeEntry.
func (e *encoder) reset() {
	e.buf, e.shared, e.feature = nil, 0, cluster.Feature{}
	clear(e.byMemory)
	clear(e.byContent)
}

func (e *encoder) uvarint(n uint64) { e.buf = binary.AppendUvarint(e.buf, n) }
func (e *encoder) varint(n int64)   { e.buf = binary.AppendVarint(e.buf, n) }

func (e *encoder) string(s string) {
	e.uvarint(uint64(len(s)))
	e.buf = append(e.buf, s...)
}

func (e *encoder) time(t time.Time) {
	_, offset := t.Zone()
	e.varint(t.Unix())
	e.uvarint(uint64(t.Nanosecond()))
	e.varint(int64(offset))
}

// decoder reads the output of an encoder. It checks every length against the remaining data.
type decoder struct {
	data  []byte
	off   int
	depth int
	// shared has the shared values of this transaction or snapshot by number.
	shared []reflect.Value
	// pool serves many transactions and may be nil.
	pool *InternPool
}

func (d *decoder) left() int { return len(d.data) - d.off }

func (d *decoder) take(n int) ([]byte, error) {
	if n > d.left() {
		return nil, ErrTruncated
	}
	b := d.data[d.off : d.off+n : d.off+n]
	d.off += n
	return b, nil
}

func (d *decoder) byte() (byte, error) {
	if d.left() == 0 {
		return 0, ErrTruncated
	}
	b := d.data[d.off]
	d.off++
	return b, nil
}

func (d *decoder) uvarint() (uint64, error) {
	n, size := binary.Uvarint(d.data[d.off:])
	if size <= 0 {
		return 0, ErrTruncated
	}
	d.off += size
	return n, nil
}

func (d *decoder) varint() (int64, error) {
	n, size := binary.Varint(d.data[d.off:])
	if size <= 0 {
		return 0, ErrTruncated
	}
	d.off += size
	return n, nil
}

// length reads the length of a value whose elements take at least one byte each. For values that can be nil, the stored
// number is the length plus one.
func (d *decoder) length() (int, error) {
	n, err := d.uvarint()
	if err == nil && n > uint64(d.left())+1 {
		err = ErrTruncated
	}
	return int(n), err
}

func (d *decoder) string() (string, error) {
	n, err := d.length()
	if err != nil {
		return "", err
	}
	b, err := d.take(n)
	if err != nil {
		return "", err
	}
	return d.pool.string(b), nil
}

func (d *decoder) time() (time.Time, error) {
	sec, err := d.varint()
	if err != nil {
		return time.Time{}, err
	}
	nsec, err := d.uvarint()
	if err != nil {
		return time.Time{}, err
	}
	offset, err := d.varint()
	if err != nil {
		return time.Time{}, err
	}
	const day = 24 * 60 * 60
	if nsec >= uint64(time.Second) || offset <= -day || offset >= day {
		return time.Time{}, fmt.Errorf("damaged data: invalid time: %d ns, zone offset %d s", nsec, offset)
	}
	t := time.Unix(sec, int64(nsec)).UTC()
	if offset != 0 {
		t = t.In(time.FixedZone("", int(offset)))
	}
	return t, nil
}

func (d *decoder) enter() error {
	if d.depth++; d.depth > maxDepth {
		return fmt.Errorf("value is nested deeper than %d levels", maxDepth)
	}
	return nil
}

func (d *decoder) leave() { d.depth-- }
