package codec

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
)

// storedFields returns every field that the log can hold, by the name that laterFields uses.
func storedFields() map[string]reflect.StructField {
	fields := map[string]reflect.StructField{}
	var walk func(reflect.Type)
	walk = func(t reflect.Type) {
		switch t.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Map:
			walk(t.Elem())
		case reflect.Struct:
			for f := range t.Fields() {
				name := t.String() + "." + f.Name
				if _, seen := fields[name]; !seen && t != timeType {
					fields[name] = f
					walk(f.Type)
				}
			}
		}
	}
	for _, k := range cluster.Kinds() {
		if _, later := laterKinds[k]; !later { // the level of a kind covers its fields
			o, _ := cluster.NewObject(k)
			walk(reflect.TypeOf(o))
		}
	}
	walk(reflect.TypeFor[cluster.TaskPatch]())
	walk(reflect.TypeFor[cluster.NodePatch]())
	return fields
}

const lastKindOfPreviousRelease = cluster.KindBaseline

// A field without a level, ours or one that a newer Docker adds, would stop the managers that are not upgraded yet.
func TestEveryStoredFieldHasALevel(t *testing.T) {
	text, err := os.ReadFile("testdata/fields.txt")
	if err != nil {
		t.Fatal(err)
	}
	base, fields := strings.Fields(string(text)), storedFields()
	for _, name := range base {
		if _, ok := fields[name]; !ok {
			t.Errorf("%s is gone: logs that have it cannot be read", name)
		}
	}
	for name, f := range fields {
		if slices.Contains(base, name) {
			continue
		}
		if l := laterFields[name].Level; l <= cluster.MinFeatureLevel || l > cluster.CurrentFeatureLevel {
			t.Errorf("%s is new: add it to laterFields, with the current feature level", name)
		}
		if !strings.Contains(f.Tag.Get("json"), ",omit") {
			t.Errorf("%s is new: give it omitempty or omitzero, so that the digests of old states stay", name)
		}
	}
	for _, k := range cluster.Kinds() {
		if k > lastKindOfPreviousRelease && laterKinds[k].Level <= cluster.MinFeatureLevel {
			t.Errorf("the kind %s is new: add it to laterKinds", k)
		}
	}
}

func TestEntriesSayWhichLevelReadsThem(t *testing.T) {
	// The encoder is reused, so the last entry must not inherit the level of the one before it.
	for _, level := range []cluster.FeatureLevel{0, cluster.CurrentFeatureLevel, 0} {
		txn := &cluster.Txn{Changes: []cluster.Change{cluster.CreateOf(&cluster.Service{CountInFile: level > 0})}}
		if _, f, err := EncodeEntryWithFeature(ProposalID{}, txn); err != nil || f.Level != level {
			t.Errorf("an entry of level %d needs %+v (%v)", level, f, err)
		}
	}
}
