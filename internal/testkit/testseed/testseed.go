// Package testseed gives randomized tests their seeds. They count from 0, so that only a change of the code changes a
// result, or from MINISWARM_TEST_SEED. "make soak" sets that, and runs every package whose tests import this one.
//
// test/repo refuses a test that draws random numbers without this package. If new seeds would show nothing, as with
// filler bytes or golden results, say why in the comment of the test or helper: "// No new seeds: REASON".
package testseed

import (
	"cmp"
	"os"
	"strconv"
	"testing"
)

const variable = "MINISWARM_TEST_SEED"

// First returns the first seed of this run. If the test fails, it logs how to get the same one again.
func First(t testing.TB) uint64 {
	t.Helper()
	first, err := strconv.ParseUint(cmp.Or(os.Getenv(variable), "0"), 10, 63)
	if err != nil {
		t.Fatalf("set %s to a number from 0 to 2^63-1: %v", variable, err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("to get the same seeds again, set %s=%d", variable, first)
		}
	})
	return first
}

// Range returns n consecutive seeds, starting with [First].
func Range(t testing.TB, n int) []uint64 {
	t.Helper()
	first, seeds := First(t), make([]uint64, n)
	for i := range seeds {
		seeds[i] = first + uint64(i)
	}
	return seeds
}
