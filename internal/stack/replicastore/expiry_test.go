package replicastore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

func TestOnlyWhatWasAlwaysOneOfSeveralMayExpire(t *testing.T) {
	several := map[string]string{replicadata.LabelOneOfSeveral: "true"}
	for name, c := range map[string]struct {
		first              map[string]string
		isScaledDown, want bool
	}{
		"several": {several, false, true}, "scaled up": {nil, false, false}, "scaled down and up": {several, true, false},
	} {
		n := newNode(t, "/data")
		n.labels = c.first
		n.start("a", "")
		n.write(n.data(), "rows=1")
		n.tasks[0].Alone = c.isScaledDown
		n.end("a")
		n.labels, n.tasks = several, nil
		n.restart()
		n.start("b", "")
		if got := MayExpire(filepath.Dir(n.data())); got != c.want {
			t.Errorf("%s: may expire is %t", name, got)
		}
	}
}

func TestARollbackKeepsTheLateWritesOfTheRelease(t *testing.T) {
	n := newNode(t, "/data")
	n.start("a", "")
	for _, step := range [][2]string{{"a", "b"}, {"b", "c"}} {
		n.start(step[1], "")
		n.write(n.beside(originalDir), "dump="+step[0])
		n.end(step[0])
	}
	n.expect(n.previous("b"), "dump=a")
	n.expect(n.previous("c"), "dump=b")
	if !MayExpire(filepath.Dir(n.previous("b"))) {
		t.Error("a replaced version stays forever")
	}
}

func TestAFailedSuccessorLeavesOnlyItsOwnWrites(t *testing.T) {
	for written, want := range map[string]string{"": "", "x.pid=1": "", "job=done": "job=done rows=1 v=2"} {
		n := newNode(t, "/data")
		n.start("a", "v=1")
		n.write(n.data(), "rows=1")
		n.must(n.ready("b", "v=2"))
		n.write(n.data(), written)
		n.end("b")
		n.expect(n.data(), "rows=1 v=1")
		n.expect(n.previous("b"), want)
	}
}

func TestALateWriteThroughMmapIsSetAside(t *testing.T) {
	n := newNode(t, "/data")
	n.start("a", "")
	n.write(n.data(), "db=0")
	f, err := os.OpenFile(filepath.Join(n.data(), "db"), os.O_RDWR, 0)
	n.must(err)
	defer f.Close()
	page, err := unix.Mmap(int(f.Fd()), 0, 1, unix.PROT_WRITE, unix.MAP_SHARED)
	n.must(err)
	page[0] = '1'
	n.start("b", "")
	page[0] = '2' // the page is dirty, so no time changes
	n.must(unix.Munmap(page))
	n.end("a")
	n.expect(n.previous("b"), "db=2")
}

func TestDataThatAnEarlierReleaseTookForACacheIsKept(t *testing.T) {
	n := newNode(t, "/var/cache/bind")
	n.start("a", "")
	n.write(n.data(), "zone=1")
	n.must(n.store.volume(n.name()).save(record{Target: n.target, Scratch: true}))
	n.restart()
	n.must(n.store.Leave(t.Context()))
	n.expect(n.data(), "zone=1")
}

func TestACopyWaitsForTheSpaceOfReplacedVersions(t *testing.T) {
	n := newNode(t, "/data")
	n.dir = n.smallDisk()
	n.write(n.dir, "volumes/metadata.db=")
	n.start("a", "")
	n.write(n.data(), "rows="+strings.Repeat("x", 300<<10))
	n.start("b", "")
	n.write(n.beside(originalDir), "late=1")
	n.end("a")
	if err := n.ready("c", ""); !errors.Is(err, ErrInUse) || n.store.SpaceNeeded()[n.name()] < 300<<10 {
		t.Fatalf("the start gives %v, and asks for %v", err, n.store.SpaceNeeded())
	}
	n.must(os.RemoveAll(filepath.Dir(n.previous("b"))))
	c := n.tasks[2].Task
	err := n.store.BeforeStart(t.Context(), c, n.containers[c.FullName()])
	if err != nil || len(n.store.SpaceNeeded()) > 0 {
		t.Errorf("with room, the start gives %v, and asks for %v", err, n.store.SpaceNeeded())
	}
}

func TestACrashLoopLeavesFewCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "/data")
		n.start("a", "")
		for hour := range 48 {
			id := fmt.Sprint(hour)
			if n.ready(id, "") == nil {
				n.write(n.data(), "log=started")
			}
			n.end(id)
			time.Sleep(time.Hour)
		}
		if copies, _ := filepath.Glob(n.previous("*")); len(copies) != 7 {
			t.Errorf("two days leave %d copies", len(copies))
		}
		n.end("a")
		n.start("without a copy", "")
	})
}
