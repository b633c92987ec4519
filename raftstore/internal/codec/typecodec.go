package codec

import (
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// typeCodec writes and reads the values of one type. Codecs are built once per type by reflection, so objects need no
// hand-written code, and a field that Docker adds to its types is stored without a change here.
//
// The encoding of a value depends on its kind:
//
//	struct        (field number, value) for each field that is not zero, then 0
//	string, bytes length, content
//	int           zig-zag varint; unsigned: varint; bool: 0 or 1; float: 8 bytes
//	pointer       0 for nil, or 1 and the value
//	slice, map    0 for nil, or length+1 and the elements; maps in the order of their keys
//	time          seconds, nanoseconds, zone offset: what RFC 3339 shows, so that digests agree
//	shared        see sharedCodec
//
// [fieldNames] assigns the field numbers. Equal names have equal numbers in all types. A field whose name is not in
// that list is written as number 1, then its name as a string.
type typeCodec interface {
	// encode appends v, which must be addressable.
	encode(e *encoder, v reflect.Value)
	// decode reads into v, which must be settable and zero.
	decode(d *decoder, v reflect.Value) error
}

var codecs = struct {
	sync.Mutex
	byType map[reflect.Type]typeCodec
}{byType: map[reflect.Type]typeCodec{}}

// codecOf returns the codec of a type. It panics for types that cannot be stored (interfaces, functions, channels);
// TestEveryStoredTypeHasACodec finds such a type.
func codecOf(t reflect.Type) typeCodec {
	codecs.Lock()
	defer codecs.Unlock()
	return lockedCodecOf(t)
}

var timeType = reflect.TypeFor[time.Time]()

// lockedCodecOf is codecOf for callers that hold the lock of codecs.
func lockedCodecOf(t reflect.Type) typeCodec {
	if c, ok := codecs.byType[t]; ok {
		return c
	}
	// A type that contains itself finds this forwarder, which ends the recursion.
	forwarder := &recursiveCodec{}
	codecs.byType[t] = forwarder
	c := newCodec(t)
	forwarder.typeCodec = c
	codecs.byType[t] = c
	return c
}

func newCodec(t reflect.Type) typeCodec {
	switch t.Kind() {
	case reflect.String:
		return stringCodec{}
	case reflect.Bool:
		return boolCodec{}
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return intCodec{}
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return uintCodec{}
	case reflect.Float32, reflect.Float64:
		return floatCodec{}
	case reflect.Pointer:
		return pointerCodec{lockedCodecOf(t.Elem())}
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			return bytesCodec{}
		}
		return sliceCodec{lockedCodecOf(t.Elem())}
	case reflect.Map:
		if t.Key().Kind() == reflect.String {
			return mapCodec{t, lockedCodecOf(t.Elem())}
		}
	case reflect.Struct:
		if t == timeType {
			return timeCodec{}
		}
		return newStructCodec(t)
	}
	panic(fmt.Sprintf("codec: type %s cannot be written to the log of the cluster's data; "+
		"this is a bug in miniswarm, please report it", t))
}

func newStructCodec(t reflect.Type) typeCodec {
	c := &structCodec{
		name:     t.String(),
		byNumber: make([]int16, len(fieldNames)+firstNumber),
		byName:   map[string]int{},
	}
	for i := range t.NumField() {
		f := t.Field(i)
		if !f.IsExported() {
			panic(fmt.Sprintf("codec: type %s has the unexported field %s; "+
				"this is a bug in miniswarm, please report it", t, f.Name))
		}
		fc := lockedCodecOf(f.Type)
		if id := sharedField(t, f); id != 0 {
			fc = sharedCodec{id, f.Type, fc}
		}
		n := fieldNumbers[f.Name]
		if n == 0 {
			n = namedField
		} else {
			c.byNumber[n] = int16(len(c.fields) + 1)
		}
		c.byName[f.Name] = len(c.fields)
		c.fields = append(c.fields, structField{i, n, f.Name, fc, laterFields[c.name+"."+f.Name]})
	}
	return c
}

// sharedField returns a number above 0 for fields whose values repeat between the objects of one transaction: the
// template of a service in its tasks, a network in its attachments, the ids that tasks refer to. Each type of value has
// its own number. Other fields have 0.
func sharedField(t reflect.Type, f reflect.StructField) byte {
	switch t {
	case reflect.TypeFor[swarm.Task]():
		switch f.Name {
		case "Spec":
			return 1
		case "ServiceID", "NodeID":
			return 2
		}
	case reflect.TypeFor[cluster.Task]():
		switch f.Name {
		case "ServiceAnnotations":
			return 3
		case "Endpoint":
			return 4
		case "RegistryAuth":
			return 2
		}
	case reflect.TypeFor[swarm.NetworkAttachment]():
		if f.Name == "Network" {
			return 5
		}
	case reflect.TypeFor[cluster.TaskPatch]():
		if f.Name == "NodeID" {
			return 2
		}
	}
	return 0
}

type recursiveCodec struct{ typeCodec }

type structField struct {
	index   int
	number  uint64
	name    string
	codec   typeCodec
	feature cluster.Feature
}

type structCodec struct {
	name   string
	fields []structField
	// byNumber maps a field number to the position in fields plus one; 0 means that there is no such field.
	byNumber []int16
	byName   map[string]int
}

func (c *structCodec) encode(e *encoder, v reflect.Value) {
	for i := range c.fields {
		f := &c.fields[i]
		if fv := v.Field(f.index); !fv.IsZero() {
			e.uvarint(f.number)
			if f.number == namedField {
				e.string(f.name)
			}
			if f.feature.Level != 0 {
				e.feature = e.feature.Or(f.feature)
			}
			f.codec.encode(e, fv)
		}
	}
	e.uvarint(0)
}

func (c *structCodec) decode(d *decoder, v reflect.Value) error {
	for {
		n, err := d.uvarint()
		if err != nil || n == 0 {
			return err
		}
		f, err := c.field(d, n)
		if err != nil {
			return err
		}
		if err := f.codec.decode(d, v.Field(f.index)); err != nil {
			return err
		}
	}
}

// field returns the field with number n, or with the name that follows in the data if n is namedField.
func (c *structCodec) field(d *decoder, n uint64) (*structField, error) {
	if n == namedField {
		name, err := d.string()
		if err != nil {
			return nil, err
		}
		if at, ok := c.byName[name]; ok {
			return &c.fields[at], nil
		}
		return nil, VersionErrorf("%s has no field %q: written by another version of miniswarm; "+
			"on this machine, install the newest version that any manager has run", c.name, name)
	}
	if n >= uint64(len(c.byNumber)) {
		return nil, VersionErrorf("%s: field number %d is unknown: written by a newer version of miniswarm; "+
			"upgrade miniswarm on this machine", c.name, n)
	}
	if at := c.byNumber[n]; at > 0 {
		return &c.fields[at-1], nil
	}
	return nil, VersionErrorf("%s has no field %s: written by another version of miniswarm; "+
		"on this machine, install the newest version that any manager has run", c.name,
		fieldNames[n-firstNumber])
}

type stringCodec struct{}

func (stringCodec) encode(e *encoder, v reflect.Value) { e.string(v.String()) }

func (stringCodec) decode(d *decoder, v reflect.Value) error {
	s, err := d.string()
	if err == nil {
		v.SetString(s)
	}
	return err
}

type boolCodec struct{}

func (boolCodec) encode(e *encoder, v reflect.Value) {
	b := byte(0)
	if v.Bool() {
		b = 1
	}
	e.buf = append(e.buf, b)
}

func (boolCodec) decode(d *decoder, v reflect.Value) error {
	b, err := d.byte()
	if err == nil {
		v.SetBool(b != 0)
	}
	return err
}

type intCodec struct{}

func (intCodec) encode(e *encoder, v reflect.Value) { e.varint(v.Int()) }

func (intCodec) decode(d *decoder, v reflect.Value) error {
	n, err := d.varint()
	if err == nil && v.OverflowInt(n) {
		err = fmt.Errorf("damaged data: number %d is out of range for type %s", n, v.Type())
	}
	if err == nil {
		v.SetInt(n)
	}
	return err
}

type uintCodec struct{}

func (uintCodec) encode(e *encoder, v reflect.Value) { e.uvarint(v.Uint()) }

func (uintCodec) decode(d *decoder, v reflect.Value) error {
	n, err := d.uvarint()
	if err == nil && v.OverflowUint(n) {
		err = fmt.Errorf("damaged data: number %d is out of range for type %s", n, v.Type())
	}
	if err == nil {
		v.SetUint(n)
	}
	return err
}

type floatCodec struct{}

func (floatCodec) encode(e *encoder, v reflect.Value) {
	e.buf = binary.LittleEndian.AppendUint64(e.buf, math.Float64bits(v.Float()))
}

func (floatCodec) decode(d *decoder, v reflect.Value) error {
	b, err := d.take(8)
	if err == nil {
		v.SetFloat(math.Float64frombits(binary.LittleEndian.Uint64(b)))
	}
	return err
}

type bytesCodec struct{}

func (bytesCodec) encode(e *encoder, v reflect.Value) {
	if v.IsNil() {
		e.uvarint(0)
		return
	}
	b := v.Bytes()
	e.uvarint(uint64(len(b)) + 1)
	e.buf = append(e.buf, b...)
}

func (bytesCodec) decode(d *decoder, v reflect.Value) error {
	n, err := d.length()
	if err != nil || n == 0 {
		return err
	}
	b, err := d.take(n - 1)
	if err == nil {
		v.SetBytes(append(make([]byte, 0, len(b)), b...))
	}
	return err
}

type pointerCodec struct{ elem typeCodec }

func (c pointerCodec) encode(e *encoder, v reflect.Value) {
	if v.IsNil() {
		e.buf = append(e.buf, 0)
		return
	}
	e.buf = append(e.buf, 1)
	c.elem.encode(e, v.Elem())
}

func (c pointerCodec) decode(d *decoder, v reflect.Value) error {
	b, err := d.byte()
	if err != nil || b == 0 {
		return err
	}
	if err := d.enter(); err != nil {
		return err
	}
	defer d.leave()
	n := reflect.New(v.Type().Elem())
	if err := c.elem.decode(d, n.Elem()); err != nil {
		return err
	}
	v.Set(n)
	return nil
}

type sliceCodec struct{ elem typeCodec }

func (c sliceCodec) encode(e *encoder, v reflect.Value) {
	if v.IsNil() {
		e.uvarint(0)
		return
	}
	n := v.Len()
	e.uvarint(uint64(n) + 1)
	for i := range n {
		c.elem.encode(e, v.Index(i))
	}
}

func (c sliceCodec) decode(d *decoder, v reflect.Value) error {
	n, err := d.length()
	if err != nil || n == 0 {
		return err
	}
	n--
	// The length is not trusted: beyond a few elements the slice grows only with elements that are really there.
	s := reflect.MakeSlice(v.Type(), min(n, 16), min(n, 16))
	if err := d.enter(); err != nil {
		return err
	}
	defer d.leave()
	for i := range n {
		if i == s.Len() {
			s = reflect.Append(s, reflect.Zero(v.Type().Elem()))
		}
		if err := c.elem.decode(d, s.Index(i)); err != nil {
			return err
		}
	}
	v.Set(s)
	return nil
}

type mapCodec struct {
	typ  reflect.Type
	elem typeCodec
}

func (c mapCodec) encode(e *encoder, v reflect.Value) {
	if v.IsNil() {
		e.uvarint(0)
		return
	}
	keys := make([]string, 0, v.Len())
	for it := v.MapRange(); it.Next(); {
		keys = append(keys, it.Key().String())
	}
	slices.Sort(keys)
	e.uvarint(uint64(len(keys)) + 1)
	elem := reflect.New(c.typ.Elem()).Elem() // map elements are not addressable
	for _, k := range keys {
		e.string(k)
		elem.Set(v.MapIndex(reflect.ValueOf(k).Convert(c.typ.Key())))
		c.elem.encode(e, elem)
	}
}

func (c mapCodec) decode(d *decoder, v reflect.Value) error {
	n, err := d.length()
	if err != nil || n == 0 {
		return err
	}
	m := reflect.MakeMapWithSize(c.typ, min(n-1, 16))
	if err := d.enter(); err != nil {
		return err
	}
	defer d.leave()
	for range n - 1 {
		k, err := d.string()
		if err != nil {
			return err
		}
		elem := reflect.New(c.typ.Elem()).Elem()
		if err := c.elem.decode(d, elem); err != nil {
			return err
		}
		m.SetMapIndex(reflect.ValueOf(k).Convert(c.typ.Key()), elem)
	}
	v.Set(m)
	return nil
}

type timeCodec struct{}

func (timeCodec) encode(e *encoder, v reflect.Value) { e.time(*v.Addr().Interface().(*time.Time)) }

func (timeCodec) decode(d *decoder, v reflect.Value) error {
	t, err := d.time()
	if err == nil {
		*v.Addr().Interface().(*time.Time) = t
	}
	return err
}
