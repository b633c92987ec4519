package volumehost

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/stack/replicastore"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

func (w *world) moveDB(id, from, to string) {
	w.Helper()
	must(w.T, errOf(w.Finish(w.Context(), volumecopy.Transfer{ID: id, Volume: "db", From: from, To: to}, nil)))
	must(w.T, w.Activate(w.Context(), to, volumecopy.Activation{ID: id, Volume: "db", Replace: true}))
}

func TestAMoveBackSetsUniqueWritesAside(t *testing.T) {
	failOver := func(w *world) {
		must(w.T, w.Activate(w.Context(), "b", volumecopy.Activation{ID: "f", Volume: "db", FromCopy: true, Replace: true}))
	}
	for name, c := range map[string]struct {
		leave  func(*world)
		isKept bool
	}{
		"move":            {func(w *world) { w.moveDB("m", "a", "b") }, false},
		"written since":   {func(w *world) { w.a.set("db", first); w.moveDB("m", "a", "b"); w.a.set("db", second) }, true},
		"failover":        {failOver, true},
		"move, then loss": {func(w *world) { w.moveDB("m", "a", "b"); failOver(w) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			must(t, errOf(w.Copy(t.Context(), aToB("c"), nil)))
			w.a.set("db", second)
			c.leave(w)
			w.b.set("db", files{"table": "3"})
			w.b.restart()
			w.moveDB("back", "b", "a")
			w.expect(w.a.dir("db"), files{"table": "3"})
			if kept := w.a.dir("db-before-move-back"); c.isKept {
				w.expect(kept, second)
			} else if !missing(kept) {
				t.Error("the move has left another copy")
			}
		})
	}
}

func TestOnlyUnusedVolumesExpire(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	expiring := func(needed, adopted []string) []replicadata.Unused {
		e, err := w.Expiring(ctx, "b", needed, adopted)
		must(t, err)
		return e.Volumes
	}
	w.refused(w.Expire(ctx, "a", "db"), volumecopy.InUse)
	replicastore.LetExpire(filepath.Dir(w.a.dir("db")))
	w.moveDB("m", "a", "b")
	home := place(filepath.Dir(w.b.dir("db")))
	for name, use := range map[string]func(){
		"nothing":   func() {},
		"a replica": func() { expiring([]string{"db"}, nil) },
		"a write":   func() { w.b.set("db", second); w.refused(w.Expire(ctx, "b", "db"), volumecopy.InUse) },
		"a container": func() {
			w.b.run("rescue")
			expiring(nil, nil)
			w.b.with(func() { clear(w.b.containers) })
		},
	} {
		var count idleTime
		expiring(nil, nil)
		must(t, errOf(home.read(unusedFile, &count)))
		count.For = replicadata.Retention
		must(t, home.write(unusedFile, count))
		w.b.restart()
		expiring(nil, nil)
		use()
		if got := expiring(nil, nil); len(got) != 1 || (got[0].For > 24*time.Hour) != (name == "nothing") {
			t.Errorf("after %s: %v", name, got)
		}
	}
	must(t, w.Expire(ctx, "b", "db"))
	if w.info("b").Exists {
		t.Error("the volume has not expired")
	}
	w.moveDB("again", "a", "b")
	if expiring(nil, []string{"db"}); expiring(nil, nil) != nil {
		t.Error("an adopted volume expires")
	}
}
