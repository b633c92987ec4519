package intset

import (
	"math/rand/v2"
	"testing"

	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// TestIntSet compares the set with a map.
func TestIntSet(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.First(t)+1, 2))
	var b Set
	twin := make(map[int]bool)
	for range 5000 {
		i := r.IntN(300)
		on := r.IntN(2) == 0
		b.Put(i, on)
		if on {
			twin[i] = true
		} else {
			delete(twin, i)
		}
		from := r.IntN(320)
		next, gap := -1, from
		for n := range 400 {
			if n >= from && twin[n] {
				next = n
				break
			}
		}
		for twin[gap] {
			gap++
		}
		if b.Len() != len(twin) || b.Next(from) != next || b.Gap(from) != gap || b.Has(i) != on {
			t.Fatalf("from %d: len %d next %d gap %d, want %d %d %d",
				from, b.Len(), b.Next(from), b.Gap(from), len(twin), next, gap)
		}
	}
}
