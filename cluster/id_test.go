package cluster

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"io"
	"math/big"
	mathrand "math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// slowID makes an id by its definition, with arbitrary-precision arithmetic.
func slowID(p [17]byte) string {
	p[0] |= 0x80
	return new(big.Int).SetBytes(p[:]).Text(36)[1:26]
}

func TestNewIDMatchesDefinition(t *testing.T) {
	fill := func(b byte) (p [17]byte) {
		for i := range p {
			p[i] = b
		}
		return p
	}
	cases := map[string][17]byte{
		"all zero":      fill(0),
		"all ones":      fill(0xff),
		"top bit alone": {0: 0x80},
		"top bit clear": {0: 0x7f, 16: 0xff},
		"last byte":     {16: 1},
		"middle word":   {8: 1},
	}
	for name, p := range cases {
		t.Run(name, func(t *testing.T) {
			if got, want := NewID(bytes.NewReader(p[:])), slowID(p); got != want {
				t.Errorf("NewID(%x) = %s, want %s", p, got, want)
			}
		})
	}
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], testseed.First(t)+1)
	src := mathrand.NewChaCha8(seed)
	for range 20_000 {
		var p [17]byte
		src.Read(p[:])
		if got, want := NewID(bytes.NewReader(p[:])), slowID(p); got != want {
			t.Fatalf("NewID(%x) = %s, want %s", p, got, want)
		}
	}
}

func TestIDsAreDistinctAndWellFormed(t *testing.T) {
	form := regexp.MustCompile(`^[0-9a-z]{25}$`)
	for name, ids := range map[string]IDs{"random": RandomIDs(rand.Reader), "seeded": SeededIDs(7)} {
		t.Run(name, func(t *testing.T) {
			seen := make(map[string]bool)
			for range 50_000 {
				id := ids.Next()
				if !form.MatchString(id) {
					t.Fatalf("id %q is not 25 characters of 0-9a-z", id)
				}
				if seen[id] {
					t.Fatalf("id %q came twice", id)
				}
				seen[id] = true
			}
		})
	}
}

func TestSeededIDsAreReproducible(t *testing.T) {
	a, b, c := SeededIDs(42), SeededIDs(42), SeededIDs(43)
	var first []string
	for i := range 100 {
		x, y, z := a.Next(), b.Next(), c.Next()
		if x != y {
			t.Fatalf("id %d: seed 42 gave %s and %s", i, x, y)
		}
		if x == z {
			t.Fatalf("id %d: seeds 42 and 43 both gave %s", i, x)
		}
		first = append(first, x)
	}
	// Golden values: recorded scenarios must replay on any machine and after any upgrade of Go.
	if got, want := strings.Join(first[:2], " "), "hl5jc8tbtzn75tw7pxwstb1jc 04ughmcgr6fj3ti27vpxtpub0"; got != want {
		t.Errorf("seed 42 begins %s, want %s", got, want)
	}
}

func TestNewIDPanicsWithoutRandomness(t *testing.T) {
	for name, r := range map[string]io.Reader{
		"failing": iotest.ErrReader(errors.New("gone")),
		"short":   strings.NewReader("16 bytes, not 17"),
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Error("NewID returned an id without its 17 random bytes")
				}
			}()
			NewID(r)
		})
	}
}

// go test -bench ID ./cluster
func BenchmarkID(b *testing.B) {
	for name, ids := range map[string]IDs{"random": RandomIDs(rand.Reader), "seeded": SeededIDs(1)} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				ids.Next()
			}
		})
	}
}

func TestGatherOrdersByFirstDigits(t *testing.T) {
	ids := SeededIDs(7)
	var all []string
	for range 5000 {
		all = append(all, ids.Next())
	}
	all = append(all, "", "x", "Other", "zz")
	got := Gather(all)
	for i := 1; i < len(got); i++ {
		if idPrefixValue(got[i-1]) > idPrefixValue(got[i]) {
			t.Fatalf("%q comes before %q", got[i-1], got[i])
		}
	}
	slices.Sort(all)
	slices.Sort(got)
	if !slices.Equal(all, got) {
		t.Error("ids were lost or doubled")
	}
}
