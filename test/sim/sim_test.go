package sim

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/server/v3/storage/wal"

	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

var (
	oneSeed = flag.Uint64("seed", 0, "run only this seed and show its trace")
	times   = flag.Int("times", 1, "how many times to run the seed")
	seeds   = flag.Int("seeds", 0, "number of seeds to run; 0: as many as in the ordinary tests")
	members = flag.Bool("members", false, "promote and demote nodes in every seed")
	verbose = flag.Bool("logs", false, "include the daemons' logs in the trace")
)

func TestMain(m *testing.M) {
	flag.Parse()
	wal.SegmentSizeBytes = 256 << 10 // so that each log has several segments
	startSignalHandling()
	os.Exit(m.Run())
}

// linearizable checks that the history of the clients is linearizable (I1, and reads). This takes real time, so it runs
// outside the synctest bubble.
func (r *result) linearizable() {
	if porcupine.CheckOperationsTimeout(configModel, r.history, 20*time.Second) != porcupine.Illegal {
		return
	}
	r.violations = append(r.violations, fmt.Sprintf("I1: the history of %d requests is not linearizable", len(r.history)))
	for _, part := range configModel.Partition(r.history) {
		if porcupine.CheckOperations(configModel, part) {
			continue
		}
		for _, op := range part {
			r.trace += fmt.Sprintf("\nclient %d, %d to %d: %s", op.ClientId, op.Call, op.Return,
				configModel.DescribeOperation(op.Input, op.Output))
		}
	}
}

func play(t *testing.T, seed uint64) {
	r := run(t, options{seed: seed})
	r.report(t, seed)
	t.Logf("%d of %d requests succeeded; converged after %s", r.acked, r.ops, r.converged)
}

func (r *result) report(t *testing.T, seed uint64) {
	if *oneSeed != 0 {
		t.Logf("trace of seed %d:\n%s", seed, r.trace)
	}
	if len(r.violations) > 0 {
		if *oneSeed == 0 {
			t.Logf("trace:\n%s", r.trace)
		}
		again := fmt.Sprint("SEED=", seed)
		if *members {
			again += " MEMBERS=1"
		}
		t.Errorf("seed %d, repeat with make sim %s:\n%s", seed, again,
			strings.Join(r.violations[:min(len(r.violations), 20)], "\n"))
	}
}

// ordinarySeeds returns how many seeds the tests play unless a flag says otherwise. `make test-all` sets
// MINISWARM_TEST_ALL.
func ordinarySeeds() int {
	switch {
	case testing.Short():
		return 4
	case raceDetector:
		return 10
	case os.Getenv("MINISWARM_TEST_ALL") == "1":
		return 60
	}
	return 20
}

// TestSeeds runs seeds. The ordinary tests use the same seeds everywhere, so that a failure can be repeated on another
// machine. `make sim` and `make soak` use new ones.
func TestSeeds(t *testing.T) { forSeeds(t, cmp.Or(*seeds, ordinarySeeds()), play) }

// forSeeds plays n seeds, or the one that the flags name.
func forSeeds(t *testing.T, n int, play func(*testing.T, uint64)) {
	if *oneSeed != 0 {
		for range *times {
			play(t, *oneSeed)
		}
		return
	}
	first := testseed.First(t) + 1
	for i := range n {
		seed := first + uint64(i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			play(t, seed)
		})
	}
}
