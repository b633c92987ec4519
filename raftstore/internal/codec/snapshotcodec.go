package codec

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// A snapshot is a sequence of chunks. A chunk is a sequence of whole records:
//
//	record: type (1 byte), length (varint), content
//	type 1: SnapshotMeta as JSON; the first record
//	type 2: kind (1 byte) and object
//	type 3: number of objects (varint); the last record
//
// Values that repeat between objects are written once per snapshot.
const (
	recordMeta   = 1
	recordObject = 2
	recordEnd    = 3

	// chunkSize is the size from which on a chunk is complete.
	chunkSize = 256 << 10
)

// SnapshotMeta describes a snapshot: everything except the objects.
type SnapshotMeta struct {
	Index, Term uint64
	Members     []protocol.Member
	// Removed are the raft ids of former members, the latest last.
	Removed []uint64 `json:",omitempty"`
	// Modified maps each kind to the log index at which its table last changed.
	Modified map[cluster.Kind]uint64
}

// EncodeSnapshot calls put with each chunk of the snapshot, in order; last is true for the last one. A chunk is valid
// until put returns.
func EncodeSnapshot(meta SnapshotMeta, snap *cluster.Snapshot, put func(chunk []byte, last bool) error) error {
	e := &encoder{buf: make([]byte, 0, chunkSize+chunkSize/4)}
	head, err := json.Marshal(meta)
	if err != nil {
		return err
	}
	e.buf = append(e.buf, recordMeta)
	e.string(string(head))
	count := uint64(0)
	object := &encoder{}
	for _, k := range cluster.Kinds() {
		codec := objectCodecs()[k]
		for o := range snap.Objects(k) {
			object.buf = append(object.buf[:0], byte(k))
			codec.encode(object, elemOf(o))
			e.buf = append(e.buf, recordObject)
			e.uvarint(uint64(len(object.buf)))
			e.buf = append(e.buf, object.buf...)
			count++
			if len(e.buf) >= chunkSize {
				if err := put(e.buf, false); err != nil {
					return err
				}
				e.buf = e.buf[:0]
			}
		}
	}
	e.buf = append(e.buf, recordEnd)
	end := binary.AppendUvarint(nil, count)
	e.string(string(end))
	return put(e.buf, true)
}

// DecodeSnapshot reads the output of [EncodeSnapshot]. next returns the chunks, and io.EOF after the last one.
func DecodeSnapshot(next func() ([]byte, error)) (SnapshotMeta, *cluster.State, error) {
	r := &snapshotDecoder{state: cluster.NewState(), d: &decoder{pool: NewInternPool()}}
	for {
		chunk, err := next()
		if errors.Is(err, io.EOF) && r.ended {
			r.state.RestoreIndex(r.meta.Index, r.meta.Modified)
			return r.meta, r.state, nil
		}
		if errors.Is(err, io.EOF) {
			err = ErrTruncated
		}
		if err == nil {
			err = r.chunk(chunk)
		}
		if err != nil {
			return r.meta, nil, err
		}
	}
}

// snapshotDecoder collects the records of a snapshot.
type snapshotDecoder struct {
	meta  SnapshotMeta
	state *cluster.State
	d     *decoder
	count uint64 // objects so far
	// begun is true after the first record, ended after the last.
	begun, ended bool
}

func (r *snapshotDecoder) chunk(chunk []byte) error {
	r.d.data, r.d.off = chunk, 0
	for r.d.left() > 0 {
		if r.ended {
			return errors.New("the snapshot is damaged: it has data after its end marker")
		}
		typ, err := r.d.byte()
		if err != nil {
			return err
		}
		size, err := r.d.length()
		if err != nil {
			return err
		}
		content, err := r.d.take(size)
		if err != nil {
			return err
		}
		if err := r.record(typ, content); err != nil {
			return err
		}
	}
	return nil
}

func (r *snapshotDecoder) record(typ byte, content []byte) error {
	if r.begun == (typ == recordMeta) {
		return errors.New("the snapshot is damaged: its header is missing or appears twice")
	}
	switch typ {
	case recordMeta:
		r.begun = true
		if err := json.Unmarshal(content, &r.meta); err != nil {
			return fmt.Errorf("decode the header of the snapshot: %w", err)
		}
	case recordObject:
		o, err := r.d.objectRecord(content)
		if err != nil {
			return fmt.Errorf("decode object %d of the snapshot: %w", r.count+1, err)
		}
		r.state.Restore(o)
		r.count++
	case recordEnd:
		r.ended = true
		if n, _ := binary.Uvarint(content); n != r.count {
			return fmt.Errorf("the snapshot is damaged: it has %d objects instead of %d", r.count, n)
		}
	default:
		return VersionErrorf("unknown record type %d: written by a newer version of miniswarm; "+
			"upgrade miniswarm on this machine", typ)
	}
	return nil
}

// objectRecord decodes the content of an object record. Its shared values are those of the whole snapshot.
func (d *decoder) objectRecord(content []byte) (cluster.Object, error) {
	outer, off := d.data, d.off
	defer func() { d.data, d.off = outer, off }()
	d.data, d.off = content, 0
	k, err := d.byte()
	if err != nil {
		return nil, err
	}
	o, err := d.object(cluster.Kind(k))
	if err == nil && d.left() != 0 {
		err = fmt.Errorf("damaged data: %d unexpected bytes after %s %s", d.left(), o.Kind(), o.ObjectID())
	}
	return o, err
}
