package codec

import (
	"fmt"
	"hash/maphash"
	"reflect"
	"unsafe"
)

// sharedCodec writes a value once and then refers to it by number:
//
//	number of an earlier value (from 1), or 0, length of the encoding, encoding
//
// Equal values share memory after reading: the tasks of a service point to the same template.
type sharedCodec struct {
	id   byte
	typ  reflect.Type
	elem typeCodec
}

func (c sharedCodec) encode(e *encoder, v reflect.Value) {
	if e.byMemory == nil {
		e.byMemory, e.byContent = map[string]uint64{}, map[string]uint64{}
	}
	memory := unsafe.Slice((*byte)(v.Addr().UnsafePointer()), c.typ.Size())
	if n, ok := e.byMemory[string(memory)]; ok {
		e.uvarint(n)
		return
	}
	start := len(e.buf)
	c.elem.encode(e, v)
	content := e.buf[start:]
	// The id is part of the key, because values of different types can have equal encodings.
	key := string(c.id) + string(content)
	n, ok := e.byContent[key]
	if ok {
		e.buf = e.buf[:start]
		e.uvarint(n)
	} else {
		e.shared++
		n = e.shared
		e.byContent[key] = n
		e.buf = e.buf[:start]
		e.uvarint(0)
		e.string(key[1:])
	}
	if len(e.byMemory) < maxByMemory {
		e.byMemory[string(memory)] = n
	}
}

// maxByMemory bounds the memory of a snapshot's encoder when equal values have many different addresses.
const maxByMemory = 1 << 16

func (c sharedCodec) decode(d *decoder, v reflect.Value) error {
	n, err := d.uvarint()
	if err != nil {
		return err
	}
	if n > 0 {
		if n > uint64(len(d.shared)) || d.shared[n-1].Type() != c.typ {
			return fmt.Errorf("damaged data: it refers to shared %s number %d, which does not exist", c.typ, n)
		}
		v.Set(d.shared[n-1])
		return nil
	}
	size, err := d.length()
	if err != nil {
		return err
	}
	content, err := d.take(size)
	if err != nil {
		return err
	}
	value, ok := d.pool.value(c.id, content)
	if !ok {
		if err := d.enter(); err != nil {
			return err
		}
		defer d.leave()
		// Shared values do not contain other shared values, so the inner decoder needs no table.
		inner := decoder{data: content, depth: d.depth, pool: d.pool}
		value = reflect.New(c.typ).Elem()
		if err := c.elem.decode(&inner, value); err != nil {
			return err
		}
		if inner.left() != 0 {
			return fmt.Errorf("damaged data: %d unexpected bytes after the shared %s", inner.left(), c.typ)
		}
		d.pool.keep(c.id, content, value)
	}
	d.shared = append(d.shared, value)
	v.Set(value)
	return nil
}

// InternPool lets values from different transactions share memory: service templates, and short strings such as states
// and ids. Its size is bounded. Only one goroutine may use a pool. A nil pool is valid and keeps nothing.
type InternPool struct {
	seed    maphash.Seed
	strings [4096]string
	values  map[string]reflect.Value
	bytes   int
}

// The limits of a pool: strings longer than an id, and values beyond one megabyte in total, are not kept.
const (
	maxPooledString = 32
	maxPooledBytes  = 1 << 20
)

// NewInternPool returns an empty pool.
func NewInternPool() *InternPool {
	return &InternPool{seed: maphash.MakeSeed(), values: map[string]reflect.Value{}}
}

func (p *InternPool) string(b []byte) string {
	if p == nil || len(b) > maxPooledString || len(b) == 0 {
		return string(b)
	}
	slot := &p.strings[maphash.Bytes(p.seed, b)%uint64(len(p.strings))]
	if *slot != string(b) {
		*slot = string(b)
	}
	return *slot
}

func (p *InternPool) value(id byte, content []byte) (reflect.Value, bool) {
	if p == nil {
		return reflect.Value{}, false
	}
	v, ok := p.values[string(id)+string(content)]
	return v, ok
}

func (p *InternPool) keep(id byte, content []byte, v reflect.Value) {
	if p == nil || len(content) > maxPooledBytes/16 {
		return
	}
	if p.bytes += len(content); p.bytes > maxPooledBytes {
		clear(p.values)
		p.bytes = len(content)
	}
	p.values[string(id)+string(content)] = v
}
