package codec

import (
	"encoding/binary"
	"fmt"
	"reflect"
	"sync"

	"github.com/miniswarm/miniswarm/cluster"
)

// The data of a log entry with a transaction is
//
//	version (1 byte) | proposal id (16 bytes) | transaction
//
// and a transaction is
//
//	time | number of guards, (kind, index) each | number of changes, changes
//
// A change is action, kind and flags (1 byte each), the id if it differs from the object's, the version if not 0, then
// the object or patch as its [typeCodec] writes it.
const (
	txnVersion     = 1
	proposalIDSize = 16
	entryOverhead  = 1 + proposalIDSize
)

const (
	changeHasObject byte = 1 << iota
	changeHasID
	changeHasVersion
	changeHasTaskPatch
	changeHasNodePatch
)

// MaxTxnBytes is the largest transaction as it is encoded. Swarm's limit is 1.5 MiB; bulk changes fit here in one.
const MaxTxnBytes = 16 << 20

// ProposalID identifies a proposal for ever. Boot is drawn at random when a store is opened; Seq counts its proposals.
type ProposalID struct{ Boot, Seq uint64 }

// Append appends the 16 bytes of the id.
func (id ProposalID) Append(b []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, id.Boot), id.Seq)
}

// ParseProposalID reads the output of [ProposalID.Append]. ok is false if b has another length.
func ParseProposalID(b []byte) (id ProposalID, ok bool) {
	if len(b) != proposalIDSize {
		return ProposalID{}, false
	}
	return ProposalID{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}, true
}

// EntryID returns the proposal id of an entry's data without decoding the transaction.
func EntryID(data []byte) (ProposalID, error) {
	if len(data) < entryOverhead {
		return ProposalID{}, fmt.Errorf("damaged data: an entry of %d bytes is too short", len(data))
	}
	id, _ := ParseProposalID(data[1:entryOverhead])
	return id, nil
}

// encoders are reused, because every write encodes a transaction.
var encoders = sync.Pool{New: func() any { return new(encoder) }}

// EncodeEntry returns the data of the log entry for txn. It fails for a change that DecodeEntry would refuse.
func EncodeEntry(id ProposalID, txn *cluster.Txn) ([]byte, error) {
	data, _, err := EncodeEntryWithFeature(id, txn)
	return data, err
}

// EncodeEntryWithFeature is [EncodeEntry], and also returns the newest feature that a manager needs to decode the data.
func EncodeEntryWithFeature(id ProposalID, txn *cluster.Txn) ([]byte, cluster.Feature, error) {
	e := encoders.Get().(*encoder)
	defer func() {
		e.reset()
		encoders.Put(e)
	}()
	e.buf = make([]byte, 0, 256)
	e.buf = append(e.buf, txnVersion)
	e.buf = id.Append(e.buf)
	e.time(txn.Time)
	e.uvarint(uint64(len(txn.Guards)))
	for _, g := range txn.Guards {
		e.feature = e.feature.Or(laterKinds[g.Kind])
		e.buf = append(e.buf, byte(g.Kind))
		e.uvarint(g.Index)
	}
	e.uvarint(uint64(len(txn.Changes)))
	for i := range txn.Changes {
		if err := e.change(&txn.Changes[i]); err != nil {
			return nil, cluster.Feature{}, fmt.Errorf("encode change %d of %d: %w", i+1, len(txn.Changes), err)
		}
	}
	return e.buf, e.feature, nil
}

func (e *encoder) change(c *cluster.Change) error {
	flags := byte(0)
	switch c.Action {
	case cluster.Create, cluster.Update:
		if c.Object == nil || reflect.ValueOf(c.Object).IsNil() {
			return fmt.Errorf("%s of %s %q has no object", c.Action, c.Kind, c.ID)
		}
		if c.Object.Kind() != c.Kind {
			return fmt.Errorf("%s of %s %q has an object of type %s", c.Action, c.Kind, c.ID, c.Object.Kind())
		}
		flags |= changeHasObject
	case cluster.Remove:
	case cluster.Patch:
		if c.Task != nil {
			flags |= changeHasTaskPatch
		}
		if c.Node != nil {
			flags |= changeHasNodePatch
		}
	default:
		return fmt.Errorf("unknown action %s for %s %q", c.Action, c.Kind, c.ID)
	}
	if flags&changeHasObject == 0 || c.ID != c.Object.ObjectID() {
		flags |= changeHasID
	}
	if c.Version != 0 {
		flags |= changeHasVersion
	}
	e.feature = e.feature.Or(laterKinds[c.Kind])
	e.buf = append(e.buf, byte(c.Action), byte(c.Kind), flags)
	if flags&changeHasID != 0 {
		e.string(c.ID)
	}
	if c.Version != 0 {
		e.uvarint(c.Version)
	}
	if flags&changeHasObject != 0 {
		e.object(c.Object)
	}
	if flags&changeHasTaskPatch != 0 {
		taskPatchCodec().encode(e, reflect.ValueOf(c.Task).Elem())
	}
	if flags&changeHasNodePatch != 0 {
		nodePatchCodec().encode(e, reflect.ValueOf(c.Node).Elem())
	}
	return nil
}

func (e *encoder) object(o cluster.Object) {
	objectCodecs()[o.Kind()].encode(e, elemOf(o))
}

var (
	taskPatchCodec = sync.OnceValue(func() typeCodec { return codecOf(reflect.TypeFor[cluster.TaskPatch]()) })
	nodePatchCodec = sync.OnceValue(func() typeCodec { return codecOf(reflect.TypeFor[cluster.NodePatch]()) })
	objectCodecs   = sync.OnceValue(func() map[cluster.Kind]typeCodec {
		m := map[cluster.Kind]typeCodec{}
		for _, k := range cluster.Kinds() {
			o, err := cluster.NewObject(k)
			if err != nil {
				panic(err) // Kinds lists what NewObject knows
			}
			m[k] = codecOf(reflect.TypeOf(o).Elem())
		}
		return m
	})
)

// DecodeEntry reads the data of an entry. pool may be nil.
func DecodeEntry(data []byte, pool *InternPool) (ProposalID, *cluster.Txn, error) {
	id, err := EntryID(data)
	if err != nil {
		return id, nil, err
	}
	if data[0] != txnVersion {
		return ProposalID{}, nil, VersionErrorf(
			"a newer version of miniswarm wrote the entry (format %d; this version reads format %d): "+
				"upgrade miniswarm on this machine to the newest version that a manager has run",
			data[0], txnVersion)
	}
	d := &decoder{data: data[entryOverhead:], pool: pool}
	txn, err := d.txn()
	if err == nil && d.left() != 0 {
		err = fmt.Errorf("damaged data: %d unexpected bytes after the transaction", d.left())
	}
	if err != nil {
		return id, nil, fmt.Errorf("decode transaction at byte %d of %d: %w", entryOverhead+d.off, len(data), err)
	}
	return id, txn, nil
}

func (d *decoder) txn() (*cluster.Txn, error) {
	txn := &cluster.Txn{}
	var err error
	if txn.Time, err = d.time(); err != nil {
		return nil, err
	}
	n, err := d.length()
	if err != nil {
		return nil, err
	}
	for range n {
		k, err := d.byte()
		if err != nil {
			return nil, err
		}
		index, err := d.uvarint()
		if err != nil {
			return nil, err
		}
		txn.Guards = append(txn.Guards, cluster.Guard{Kind: cluster.Kind(k), Index: index})
	}
	if n, err = d.length(); err != nil {
		return nil, err
	}
	txn.Changes = make([]cluster.Change, 0, min(n, d.left()/4+1))
	for range n {
		c, err := d.change()
		if err != nil {
			return nil, err
		}
		txn.Changes = append(txn.Changes, c)
	}
	return txn, nil
}

func (d *decoder) change() (cluster.Change, error) {
	head, err := d.take(3)
	if err != nil {
		return cluster.Change{}, err
	}
	c := cluster.Change{Action: cluster.Action(head[0]), Kind: cluster.Kind(head[1])}
	flags := head[2]
	if c.Action < cluster.Create || c.Action > cluster.Patch || flags >= changeHasNodePatch<<1 {
		return c, VersionErrorf("change (%s, %s, flags %#x) is unknown: written by a newer version of miniswarm; "+
			"upgrade miniswarm on this machine",
			c.Action, c.Kind, flags)
	}
	needsObject := c.Action == cluster.Create || c.Action == cluster.Update
	if needsObject != (flags&changeHasObject != 0) {
		return c, fmt.Errorf("%s of %s has missing or unexpected parts (flags %#x)", c.Action, c.Kind, flags)
	}
	if flags&changeHasID != 0 {
		if c.ID, err = d.string(); err != nil {
			return c, err
		}
	}
	if flags&changeHasVersion != 0 {
		if c.Version, err = d.uvarint(); err != nil {
			return c, err
		}
	}
	if flags&changeHasObject != 0 {
		if c.Object, err = d.object(c.Kind); err != nil {
			return c, err
		}
		if flags&changeHasID == 0 {
			c.ID = c.Object.ObjectID()
		}
	}
	if flags&changeHasTaskPatch != 0 {
		c.Task = &cluster.TaskPatch{}
		if err := taskPatchCodec().decode(d, reflect.ValueOf(c.Task).Elem()); err != nil {
			return c, err
		}
	}
	if flags&changeHasNodePatch != 0 {
		c.Node = &cluster.NodePatch{}
		if err := nodePatchCodec().decode(d, reflect.ValueOf(c.Node).Elem()); err != nil {
			return c, err
		}
	}
	return c, nil
}

func (d *decoder) object(k cluster.Kind) (cluster.Object, error) {
	o, err := cluster.NewObject(k)
	if err != nil {
		return nil, VersionErrorf("%w: written by a newer version of miniswarm; "+
			"upgrade miniswarm on this machine", err)
	}
	if err := objectCodecs()[k].decode(d, reflect.ValueOf(o).Elem()); err != nil {
		return nil, fmt.Errorf("%s: %w", k, err)
	}
	return o, nil
}

// elemOf returns the struct that an object points to.
func elemOf(o cluster.Object) reflect.Value { return reflect.ValueOf(o).Elem() }
