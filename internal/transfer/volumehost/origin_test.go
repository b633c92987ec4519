package volumehost

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// remake deletes the volume db and creates it again. It needs the lock.
func (n *testNode) remake() {
	delete(n.volumes, "db")
	_ = os.RemoveAll(filepath.Dir(n.dir("db")))
	n.create("db", nil)
}

func TestACopyIsNotRenewedFromAVolumeThatWasMadeAgain(t *testing.T) {
	w := newWorld(t)
	must(t, errOf(w.Copy(t.Context(), aToB("1"), nil)))
	w.a.with(w.a.remake)
	w.a.set("db", second)
	w.refused(errOf(w.Copy(t.Context(), aToB("2"), nil)), volumecopy.OtherVolume)
	w.expect(w.b.place.dir(standby), first)

	forced := aToB("3")
	forced.Replace = true
	must(t, errOf(w.Copy(t.Context(), forced, nil)))
	must(t, errOf(w.Copy(t.Context(), aToB("4"), nil)))
	w.expect(w.b.place.dir(standby), second)

	w.a.run("db.1")
	w.a.with(func() { w.a.onPause = func(string) { w.a.remake() } })
	if _, err := w.Copy(t.Context(), aToB("5"), nil); err == nil {
		t.Error("a volume that was deleted meanwhile was copied")
	}
	w.expect(w.b.place.dir(standby), second)
}

func TestMovesRestoresAndImportsKeepTheOrigin(t *testing.T) {
	w := newWorld(t)
	origin := w.info("a").Origin
	same := func(after string) {
		t.Helper()
		if got := w.info("b").Origin; got != origin || got == "" {
			t.Errorf("after %s, the origin is %q, want %q", after, got, origin)
		}
	}
	must(t, errOf(w.Finish(t.Context(), aToB("move"), nil)))
	must(t, w.Activate(t.Context(), "b", volumecopy.Activation{ID: "move", Volume: "db"}))
	w.b.restart()
	same("a move")

	var archive bytes.Buffer
	must(t, errOf(w.Export(t.Context(), "a", exportOfDB, &archive, nil)))
	var i volumecopy.Import
	i.Replace = true
	must(t, w.importOnB(&archive, i))
	same("an import")

	if w.b.with(w.b.remake); w.info("b").Origin == origin {
		t.Error("a new volume has inherited the origin")
	}
	must(t, errOf(w.Copy(t.Context(), aToB("copy"), nil)))
	must(t, w.Activate(t.Context(), "b", volumecopy.Activation{ID: "restore", Volume: "db", FromCopy: true}))
	same("a restore")
}
