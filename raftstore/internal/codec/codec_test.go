package codec

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
	"github.com/miniswarm/miniswarm/raftstore/internal/storetest"
)

// fill sets v to a random value. Every field is sometimes zero, empty or nil.
func fill(r *rand.Rand, v reflect.Value) {
	if v.Type() == timeType {
		zone := time.UTC
		if r.IntN(2) == 0 {
			zone = time.FixedZone("", (r.IntN(48)-24)*1800)
		}
		v.Set(reflect.ValueOf(time.Unix(r.Int64N(4e9), r.Int64N(1e9)).In(zone)))
		return
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString(strings.Repeat(string(rune('a'+r.IntN(26))), r.IntN(40)))
	case reflect.Bool:
		v.SetBool(r.IntN(2) == 0)
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		v.SetInt(int64(r.Uint64()) >> (64 - v.Type().Bits()) >> r.IntN(v.Type().Bits()))
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(r.Uint64() >> (64 - v.Type().Bits()) >> r.IntN(v.Type().Bits()))
	case reflect.Float32, reflect.Float64:
		v.SetFloat(r.NormFloat64())
	case reflect.Pointer:
		if r.IntN(3) > 0 {
			v.Set(reflect.New(v.Type().Elem()))
			fill(r, v.Elem())
		}
	case reflect.Slice:
		if n := r.IntN(4); n > 0 {
			v.Set(reflect.MakeSlice(v.Type(), n-1, n-1))
			for i := range n - 1 {
				fill(r, v.Index(i))
			}
		}
	case reflect.Map:
		if n := r.IntN(4); n > 0 {
			v.Set(reflect.MakeMap(v.Type()))
			for i := range n - 1 {
				e := reflect.New(v.Type().Elem()).Elem()
				fill(r, e)
				v.SetMapIndex(reflect.ValueOf(fmt.Sprint("k", i)).Convert(v.Type().Key()), e)
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if r.IntN(4) > 0 {
				fill(r, v.Field(i))
			}
		}
	default:
		panic(v.Type())
	}
}

func randomTxn(r *rand.Rand) *cluster.Txn {
	txn := &cluster.Txn{Time: time.Unix(r.Int64N(4e9), r.Int64N(1e9)).UTC(), Changes: []cluster.Change{}}
	for range r.IntN(3) {
		txn.Guards = append(txn.Guards, cluster.Guard{Kind: cluster.Kinds()[r.IntN(len(cluster.Kinds()))],
			Index: r.Uint64() >> r.IntN(64)})
	}
	var spec swarm.TaskSpec
	fill(r, reflect.ValueOf(&spec).Elem())
	for range r.IntN(12) {
		kind := cluster.Kinds()[r.IntN(len(cluster.Kinds()))]
		o, _ := cluster.NewObject(kind)
		fill(r, reflect.ValueOf(o).Elem())
		if t, ok := o.(*cluster.Task); ok && r.IntN(2) == 0 {
			t.Spec = spec
		}
		c := cluster.Change{Kind: kind, ID: o.ObjectID(), Version: r.Uint64() >> r.IntN(64)}
		if r.IntN(5) == 0 {
			c.ID = "another"
		}
		switch c.Action = cluster.Action(1 + r.IntN(4)); c.Action {
		case cluster.Create, cluster.Update:
			c.Object = o
		case cluster.Patch:
			if r.IntN(2) == 0 {
				c.Task = &cluster.TaskPatch{}
				fill(r, reflect.ValueOf(c.Task).Elem())
			} else {
				c.Node = &cluster.NodePatch{}
				fill(r, reflect.ValueOf(c.Node).Elem())
			}
		}
		txn.Changes = append(txn.Changes, c)
	}
	return txn
}

func TestTransactionsAreDecodedAsTheyWereEncoded(t *testing.T) {
	seed := testseed.First(t) + 1
	r := rand.New(rand.NewPCG(seed, 1))
	pool := NewInternPool()
	rounds := 200
	if storetest.All() {
		rounds = 2000
	}
	for i := range rounds {
		want, id := randomTxn(r), ProposalID{r.Uint64(), r.Uint64()}
		data, err := EncodeEntry(id, want)
		if err != nil {
			t.Fatalf("seed %d, %d: %v", seed, i, err)
		}
		again, err := EncodeEntry(id, want)
		if err != nil || !bytes.Equal(data, again) {
			t.Fatalf("seed %d, %d: the same transaction was encoded in two ways (%v)", seed, i, err)
		}
		gotID, got, err := DecodeEntry(data, pool)
		if err != nil {
			t.Fatalf("seed %d, %d: %v", seed, i, err)
		}
		if gotID != id {
			t.Fatalf("seed %d, %d: id is %v, want %v", seed, i, gotID, id)
		}
		if diff := cmp.Diff(got, want, cmp.Comparer(func(a, b time.Time) bool { return a.Equal(b) })); diff != "" {
			t.Fatalf("seed %d, %d: got - want +\n%s", seed, i, diff)
		}
		// Digests are made of JSON, which shows zones.
		a, _ := json.Marshal(got)
		b, _ := json.Marshal(want)
		if !bytes.Equal(a, b) {
			t.Fatalf("seed %d, %d: JSON differs\n%s\n%s", seed, i, a, b)
		}
	}
}

func TestEveryStoredTypeHasACodec(t *testing.T) {
	if len(objectCodecs()) != len(cluster.Kinds()) || taskPatchCodec() == nil || nodePatchCodec() == nil {
		t.Error("codecs are missing") // building them panics with the name of the field
	}
	extra := codecOf(reflect.TypeFor[struct{ Name, NotInTheList string }]())
	e := &encoder{}
	want := struct{ Name, NotInTheList string }{"a", "b"}
	extra.encode(e, reflect.ValueOf(&want).Elem())
	got := want
	got.Name, got.NotInTheList = "", ""
	if err := extra.decode(&decoder{data: e.buf}, reflect.ValueOf(&got).Elem()); err != nil || got != want {
		t.Errorf("a field without a number: got %v (%v), want %v", got, err, want)
	}
	other := codecOf(reflect.TypeFor[struct{ Name string }]())
	if err := other.decode(&decoder{data: e.buf}, reflect.ValueOf(&struct{ Name string }{}).Elem()); err == nil {
		t.Error("a field that the type does not have was ignored")
	}
	if len(fieldNumbers) != len(fieldNames) {
		t.Error("fieldNames has a name twice")
	}
	if fieldNames[0] != "Task" || fieldNames[35] != "ID" {
		t.Error("the order of fieldNames was changed: logs written before cannot be read")
	}
}

func TestDecodedTasksShareTheirTemplate(t *testing.T) {
	txn := storetest.CreateTasks(1000, 0)
	data, err := EncodeEntry(ProposalID{}, txn)
	if err != nil {
		t.Fatal(err)
	}
	if per := len(data) / len(txn.Changes); per > 120 {
		t.Errorf("a small task takes %d bytes in the log, want at most 120", per)
	}
	pool := NewInternPool()
	_, first, err := DecodeEntry(data, pool)
	if err != nil {
		t.Fatal(err)
	}
	_, second, err := DecodeEntry(data, pool)
	if err != nil {
		t.Fatal(err)
	}
	a := first.Changes[0].Object.(*cluster.Task)
	b := first.Changes[999].Object.(*cluster.Task)
	c := second.Changes[5].Object.(*cluster.Task)
	if a.Spec.ContainerSpec != b.Spec.ContainerSpec || a.Endpoint != b.Endpoint {
		t.Error("tasks of one transaction do not share their template")
	}
	if a.Spec.ContainerSpec != c.Spec.ContainerSpec {
		t.Error("tasks of two transactions do not share their template")
	}
}

func TestEntriesOfOtherVersionsAreRefused(t *testing.T) {
	good, err := EncodeEntry(ProposalID{1, 2}, storetest.CreateTasks(2, 0))
	if err != nil {
		t.Fatal(err)
	}
	newer := bytes.Clone(good)
	newer[0] = txnVersion + 1
	for name, c := range map[string]struct {
		data []byte
		want string
	}{
		"nothing":    {nil, "too short"},
		"newer":      {newer, "upgrade miniswarm"},
		"cut off":    {good[:len(good)-1], "unexpected end"},
		"too long":   {append(bytes.Clone(good), 0), "unexpected bytes after"},
		"new action": {append(bytes.Clone(good[:entryOverhead]), 0, 0, 0, 0, 1, 9, 4, 0), "newer version"},
		"new kind":   {append(bytes.Clone(good[:entryOverhead]), 0, 0, 0, 0, 1, 1, 99, 1), "newer version"},
		"named field": {append(bytes.Clone(good[:entryOverhead]),
			"\x00\x00\x00\x00\x01\x01\x04\x01\x01\x07Novelty"...), "written by another version"},
		"new field": {append(bytes.Clone(good[:entryOverhead]), 0, 0, 0, 0, 1, 1, 4, 1, 0xff, 0x7f), "newer version"},
	} {
		if _, _, err := DecodeEntry(c.data, nil); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got error %v, want one with %q", name, err, c.want)
		}
	}
	for _, c := range []cluster.Change{
		{Action: cluster.Create, Kind: cluster.KindTask, ID: "x"},
		{Action: cluster.Create, Kind: cluster.KindTask, ID: "x", Object: (*cluster.Task)(nil)},
		{Action: cluster.Create, Kind: cluster.KindTask, ID: "x", Object: &cluster.Node{}},
		{Action: 77, Kind: cluster.KindTask, ID: "x"},
	} {
		if _, err := EncodeEntry(ProposalID{}, &cluster.Txn{Changes: []cluster.Change{c}}); err == nil {
			t.Errorf("%+v was encoded", c)
		}
	}
}

func FuzzDecodeEntry(f *testing.F) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 10 {
		data, err := EncodeEntry(ProposalID{1, 2}, randomTxn(r))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		id, txn, err := DecodeEntry(data, nil)
		if err != nil {
			return
		}
		again, err := EncodeEntry(id, txn)
		if err != nil {
			t.Fatalf("a decoded transaction cannot be encoded: %v", err)
		}
		if _, _, err := DecodeEntry(again, nil); err != nil {
			t.Fatalf("an encoded transaction cannot be decoded: %v", err)
		}
	})
}

// chunksOf encodes a snapshot and returns its chunks.
func chunksOf(t testing.TB, meta SnapshotMeta, snap *cluster.Snapshot) (chunks [][]byte) {
	t.Helper()
	err := EncodeSnapshot(meta, snap, func(chunk []byte, _ bool) error {
		chunks = append(chunks, bytes.Clone(chunk))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return chunks
}

// reader returns the chunks one after the other, then io.EOF.
func reader(chunks [][]byte) func() ([]byte, error) {
	return func() ([]byte, error) {
		if len(chunks) == 0 {
			return nil, io.EOF
		}
		c := chunks[0]
		chunks = chunks[1:]
		return c, nil
	}
}

func TestSnapshotsAreDecodedAsTheyWereEncoded(t *testing.T) {
	seed := testseed.First(t) + 1
	r := rand.New(rand.NewPCG(seed, 1))
	for round := range 5 {
		state := cluster.NewState()
		index := uint64(10)
		for _, k := range cluster.Kinds() {
			for i := range r.IntN(50) {
				o, _ := cluster.NewObject(k)
				fill(r, elemOf(o))
				rename(o, fmt.Sprint(k, i))
				index++
				create := &cluster.Txn{Changes: []cluster.Change{cluster.CreateOf(o)}}
				if _, err := state.Apply(create, index); err != nil {
					t.Fatal(err)
				}
			}
		}
		if round == 0 { // more than one chunk
			if _, err := state.Apply(storetest.CreateTasks(5_000, 0), index+1); err != nil {
				t.Fatal(err)
			}
		}
		snap := state.Snapshot()
		meta := SnapshotMeta{
			Index: snap.Index(), Term: 3, Removed: []uint64{7, 9}, Modified: map[cluster.Kind]uint64{},
			Members: []protocol.Member{{RaftID: 1, NodeID: "n1", Addr: "a"}, {RaftID: 2, NodeID: "n2", Learner: true}},
		}
		for _, k := range cluster.Kinds() {
			meta.Modified[k] = snap.Modified(k)
		}
		chunks := chunksOf(t, meta, snap)
		if round == 0 && len(chunks) < 2 {
			t.Error("the snapshot has one chunk only")
		}
		gotMeta, got, err := DecodeSnapshot(reader(chunks))
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if diff := cmp.Diff(gotMeta, meta); diff != "" {
			t.Errorf("got - want +\n%s", diff)
		}
		if digest(t, got.Snapshot()) != digest(t, snap) || got.Index() != snap.Index() {
			t.Fatalf("seed %d: the decoded state differs", seed)
		}
		for _, k := range cluster.Kinds() {
			if got.Snapshot().Modified(k) != snap.Modified(k) {
				t.Errorf("the table %s was modified at %d, want %d", k, got.Snapshot().Modified(k), snap.Modified(k))
			}
		}
	}
}

func digest(t *testing.T, s *cluster.Snapshot) string {
	t.Helper()
	d, err := s.Digest()
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// rename sets the id and the name of an object.
func rename(o cluster.Object, id string) {
	if v, ok := o.(*cluster.Volume); ok {
		v.Name = id
		return
	}
	if c, ok := o.(*cluster.Certificate); ok {
		c.Name = id
	}
	v := elemOf(o)
	for v.Field(0).Kind() == reflect.Struct { // the embedded type of Docker
		v = v.Field(0)
	}
	v.FieldByName("ID").SetString(id)
	if spec := v.FieldByName("Spec"); spec.IsValid() && spec.FieldByName("Name").IsValid() {
		spec.FieldByName("Name").SetString(id)
	}
}

func FuzzDecodeSnapshot(f *testing.F) {
	state := cluster.NewState()
	if _, err := state.Apply(storetest.CreateTasks(5, 0), 10); err != nil {
		f.Fatal(err)
	}
	for _, chunk := range chunksOf(f, SnapshotMeta{Index: 10, Term: 1}, state.Snapshot()) {
		f.Add(chunk)
	}
	f.Fuzz(func(_ *testing.T, chunk []byte) {
		_, _, _ = DecodeSnapshot(reader([][]byte{chunk}))
	})
}

func BenchmarkEncodeTasks(b *testing.B) {
	txn := storetest.CreateTasks(1000, 0)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := EncodeEntry(ProposalID{}, txn); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.N)*1000/b.Elapsed().Seconds(), "tasks/s")
}

func BenchmarkDecodeTasks(b *testing.B) {
	data, err := EncodeEntry(ProposalID{}, storetest.CreateTasks(1000, 0))
	if err != nil {
		b.Fatal(err)
	}
	pool := NewInternPool()
	b.ReportAllocs()
	for b.Loop() {
		if _, _, err := DecodeEntry(data, pool); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.N)*1000/b.Elapsed().Seconds(), "tasks/s")
}
