package volumetransfer

import (
	"flag"
	"fmt"
	"os"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// The durability test plays random events on the real planner, Coordinator, replica stores and volume hosts, with real
// directories and virtual time. Its parts are in the files durability*_test.go:
//
//	ledger     the invariant
//	events     what users and faults do
//	cluster    the leader, and the passing of time
//	node       a minimal agent
//	engine     a fake Docker Engine
//	program    what containers write

var seeds = flag.Int("seeds", 0, "number of seeds for the durability test; 0 means 100, 24 with -short, "+
	"or 1000 with MINISWARM_TEST_ALL")

const (
	sampleSeeds   = 24
	eventsPerSeed = 20
)

func seedCount() int {
	switch {
	case *seeds > 0:
		return *seeds
	case os.Getenv("MINISWARM_TEST_ALL") != "":
		return 1000
	case testing.Short():
		return sampleSeeds
	}
	return 100
}

// Every acknowledged write still exists, unless a command or the retention rule has deleted it. A seed fixes the random
// choices, but not file times or the order of goroutines.
func TestAcknowledgedWritesSurvive(t *testing.T) {
	played, totals := 0, map[string]int{}
	for _, seed := range testseed.Range(t, seedCount()) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			dir := directoryFor(t, seed)
			played++
			synctest.Test(t, func(t *testing.T) {
				c := newDataCluster(t, seed, dir, totals)
				defer c.close()
				c.play()
			})
		})
	}
	t.Log(totals)
	// Other seeds than the fixed sample's can lack an outcome by chance, unless there are many.
	isConclusive := played >= 100 || played >= sampleSeeds && testseed.First(t) == 0
	for _, outcome := range []string{deletedByAge, deletedForSpace, deletedByCommand} {
		if isConclusive && totals[outcome] == 0 {
			t.Errorf("%d seeds have no %s, so they do not test that", played, outcome)
		}
	}
}

// directoryFor puts most seeds in memory, because the stores sync often. The others cover a disk's file times.
func directoryFor(t *testing.T, seed uint64) string {
	hasAttributes := func(dir string) bool { return unix.Setxattr(dir, "user.test", nil, 0) == nil }
	if dir, err := os.MkdirTemp("/dev/shm", "miniswarm-test-"); err == nil {
		t.Cleanup(func() { _ = os.RemoveAll(dir) })
		if seed%sampleSeeds != 0 && hasAttributes(dir) {
			return dir
		}
	}
	dir := t.TempDir()
	if !hasAttributes(dir) {
		t.Skip("the temporary directory has no extended attributes")
	}
	return dir
}
