package volumehost

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/diskspace"
	"github.com/miniswarm/miniswarm/internal/stack/replicastore"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

const copySize = 6 << 20

// withTightDisk gives a node an unused volume that may expire, and a disk that a copy takes below its reserve.
func (n *testNode) withTightDisk() (isNearlyFull func() bool) {
	n.with(func() { n.create("old", nil) })
	replicastore.LetExpire(filepath.Dir(n.dir("old")))
	used := func() uint64 {
		size, _ := treecopy.Measure(n.t.Context(), n.root)
		return uint64(size.Disk)
	}
	total := used() + 512<<20 + copySize/2
	n.space = func(string) (diskspace.Space, error) { return diskspace.Space{Total: total, Free: total - used()}, nil }
	n.restart()
	return func() bool { return total-used() < 512<<20 }
}

func (w *world) expectShortage(node string, want bool) {
	w.Helper()
	e, err := w.Expiring(w.Context(), node, nil, nil)
	if err != nil || len(e.Volumes) != 1 || e.IsNearlyFull() != want {
		w.Errorf("got %+v, %v; want a nearly full disk: %t", e, err, want)
	}
}

func TestAnExportsCopyIsNoShortage(t *testing.T) {
	w := newWorld(t)
	w.a.set("db", files{"table": noise(copySize)})
	w.a.run("db.1")
	isNearlyFull, wasNearlyFull := w.a.withTightDisk(), false
	must(t, errOf(w.Export(t.Context(), "a", exportOfDB, writerFunc(func([]byte) {
		if !wasNearlyFull && isNearlyFull() {
			wasNearlyFull = true
			w.expectShortage("a", false)
		}
	}), nil)))
	if !wasNearlyFull {
		t.Error("the export has made no copy")
	}
}

func TestOnlyTemporaryCopiesCountAsFreeSpace(t *testing.T) {
	for dir, isShortage := range map[string]bool{
		homeName + "/db/incoming":          false,
		homeName + "/db/journal":           false,
		"volumes/db/miniswarm-original":    false,
		"volumes/db/miniswarm-temporary-1": false,
		homeName + "/db/spare":             true,
		"volumes/db/_data":                 true,
	} {
		t.Run(dir, func(t *testing.T) {
			w := newWorld(t)
			w.a.withTightDisk()
			// A request in progress keeps garbage collection away.
			req := volumecopy.Request{Activation: volumecopy.Activation{Volume: "db"}}
			_, release, err := w.a.host.claims.take(t.Context(), req, true)
			must(t, err)
			defer release()
			must(t, os.MkdirAll(filepath.Join(w.a.root, dir), 0o700))
			must(t, os.WriteFile(filepath.Join(w.a.root, dir, "table"), []byte(noise(copySize)), 0o600))
			w.expectShortage("a", isShortage)
		})
	}
}

func TestOnlyALastingShortageCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, home := &conversation{Host: &Host{idle: idleTimes{byHome: map[string]*idleTime{}}}, ctx: t.Context()}, t.TempDir()
		must(t, os.Mkdir(filepath.Join(home, "_data"), 0o700))
		const minutes = int(replicadata.ShortageGrace / time.Minute)
		for i, step := range []struct {
			readings        int
			apart           time.Duration
			isFull, expires bool
		}{
			{minutes - 1, time.Minute, true, false},
			{1, time.Minute, false, false},
			{2, 24 * time.Hour, true, false}, // the leader was away
			{minutes, time.Minute, true, true},
		} {
			var v replicadata.Unused
			for range step.readings {
				time.Sleep(step.apart)
				v = c.count(home, step.isFull)
			}
			if (v.OnFullDisk >= replicadata.ShortageGrace) != step.expires {
				t.Errorf("after step %d, the shortage has lasted %s", i, v.OnFullDisk)
			}
		}
	})
}
