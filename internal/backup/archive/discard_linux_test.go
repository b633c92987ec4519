package archive

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// writeRetried returns a backup whose first batch was interrupted after so many bytes of its second volume.
func writeRetried(t *testing.T, volume []byte, cut int) []byte {
	var out bytes.Buffer
	index := Index{Blobs: []Blob{{"sha256:ab", 4}}, Volumes: []Volume{
		{Name: "db", Node: "a", Batch: 1}, {Name: "logs", Node: "a", Batch: 1}, {Name: "logs", Node: "b", Batch: 2},
	}}
	w, err := NewWriter(&out, testKey, index, true)
	must(t, err)
	all := w.Index().Volumes
	must(t, w.State([]byte("state")), w.Blob(index.Blobs[0], strings.NewReader("blob")),
		w.Volume(all[0], bytes.NewReader(volume)))
	if w.Volume(all[1], bytes.NewReader(volume[:cut])) == nil {
		t.Fatal("a truncated export is accepted")
	}
	batch, err := w.Discard(all[:2])
	must(t, err)
	for _, v := range append(batch, all[2]) {
		must(t, w.Volume(v, bytes.NewReader(volume)))
	}
	must(t, w.Close(End{}))
	return out.Bytes()
}

func TestDiscardedCopiesCannotBeImported(t *testing.T) {
	volume := export(t)
	for _, cut := range []int{0, bytes.Index(volume, []byte("text")) + 2, len(volume) - 1} {
		backup := writeRetried(t, volume, cut)
		wants := map[string]string{"db": "[false true]", "logs": "[false true true]"}
		if cut == 0 {
			wants["logs"] = "[true true]"
		}
		for name, want := range wants {
			r, err := NewReader(bytes.NewReader(backup), "")
			must(t, err)
			var imported []bool
			for p, err := r.Next(); err != io.EOF; p, err = r.Next() {
				if must(t, err); p.Volume == nil || p.Volume.Name != name {
					continue
				}
				data, err := io.ReadAll(p.Final())
				_, refused := treecopy.Import(t.Context(), t.TempDir(), bytes.NewReader(data), treecopy.ImportOptions{})
				if imported = append(imported, refused == nil); errors.Is(err, ErrDiscarded) != (refused != nil) {
					t.Errorf("cut at %d: reading %s gives %v, and the import %v", cut, p.name, err, refused)
				}
			}
			if fmt.Sprint(imported) != want || len(r.Volumes()) != 3 {
				t.Errorf("cut at %d, %s: imported %v, want %s; valid: %v", cut, name, imported, want, r.Volumes())
			}
		}
	}
}
