package volumehost

import (
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestExportsListContainersOnlyAfterOneWasCreated(t *testing.T) {
	w, lists := newWorld(t), 0
	w.a.with(func() { w.a.onList = func() { lists++ } })
	for i, id := range []string{"db.1", "db.2"} {
		must(t, os.MkdirAll(filepath.Join(w.a.root, "containers", id), 0o700))
		writer := w.a.run(id)
		for range 3 {
			must(t, errOf(w.Export(t.Context(), "a", exportOfDB, io.Discard, nil)))
		}
		w.a.with(func() {
			if lists != i+1 || writer.pauses != 3 {
				t.Errorf("with %s: %d lists and %d pauses, want %d and 3", id, lists, writer.pauses, i+1)
			}
		})
	}
}
