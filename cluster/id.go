package cluster

import (
	"fmt"
	"io"
	"math/bits"
	"math/rand/v2"
)

// IDLength is the number of characters of every object id.
const IDLength = 25

// An id has 25 of the 27 digits of a 136-bit number in base 36 (swarm-semantics.md, 1.2). The top bit of the number is
// set, so it always has 27 digits. The first one, which is nearly constant, and the last one are dropped. About 129
// random bits remain.
const (
	idRandomBytes = 17
	idDigits      = "0123456789abcdefghijklmnopqrstuvwxyz"
	pow36x12      = 4738381338321616896 // 36^12, the largest power of 36 that fits 64 bits
)

// NewID returns a new object id as Docker Swarm makes them: 25 characters of 0-9a-z from 17 bytes of r. It may be
// called concurrently if r may be read concurrently, as crypto/rand.Reader may.
//
// NewID panics if r fails, because an id without randomness could equal another one.
func NewID(r io.Reader) string {
	var p [idRandomBytes]byte
	if _, err := io.ReadFull(r, p[:]); err != nil {
		panic(fmt.Sprintf("cannot create an object id: read random bytes: %v", err))
	}
	var mid, lo uint64
	for _, b := range p[1:9] {
		mid = mid<<8 | uint64(b)
	}
	for _, b := range p[9:] {
		lo = lo<<8 | uint64(b)
	}
	return formatID(p[0], mid, lo)
}

// formatID formats the number hi.mid.lo as an id. It divides by 36^12 in machine words, because a large operation makes
// an id for every task, and math/big would take most of its time.
func formatID(hi byte, mid, lo uint64) string {
	top := uint64(hi) | 0x80
	top, mid, lo, _ = divide(top, mid, lo, 36) // drop the last of the 27 digits
	top, mid, lo, low := divide(top, mid, lo, pow36x12)
	_, _, lo, high := divide(top, mid, lo, pow36x12)
	// lo has the two leading digits now; the first one is dropped.
	var out [IDLength]byte
	out[0] = idDigits[lo%36]
	for i := 12; i > 0; i-- {
		out[i] = idDigits[high%36]
		high /= 36
	}
	for i := 24; i > 12; i-- {
		out[i] = idDigits[low%36]
		low /= 36
	}
	return string(out[:])
}

// divide divides the three-word number a.b.c by d, which must be greater than a for the quotient to fit.
func divide(a, b, c, d uint64) (qa, qb, qc, rem uint64) {
	qa, rem = a/d, a%d
	qb, rem = bits.Div64(rem, b, d)
	qc, rem = bits.Div64(rem, c, d)
	return qa, qb, qc, rem
}

// IDs is a source of object ids. The core takes one as an argument wherever it creates objects, so that the same
// inputs can give the same outputs in tests, dry runs and replays.
type IDs interface {
	// Next returns an id that this source has not returned before.
	Next() string
}

// RandomIDs returns a source that reads r for every id. Production uses crypto/rand.Reader. The source may be used
// concurrently if r may. Like NewID it panics if r fails.
func RandomIDs(r io.Reader) IDs { return randomIDs{r} }

type randomIDs struct{ r io.Reader }

func (s randomIDs) Next() string { return NewID(s.r) }

// SeededIDs returns a source whose ids depend only on seed, on every machine and with every Go release. It is for
// tests, dry runs and simulations, not for ids that others must not guess. It must not be used concurrently.
func SeededIDs(seed uint64) IDs {
	return &seededIDs{rand.NewPCG(seed, 0x6d696e6973776172)} // any constant serves as the second half
}

type seededIDs struct{ src *rand.PCG }

func (s *seededIDs) Next() string {
	hi, mid, lo := s.src.Uint64(), s.src.Uint64(), s.src.Uint64()
	return formatID(byte(hi>>56), mid, lo)
}

// Gather returns the ids ordered by their first two digits. For writing many objects to the tables that is nearly as
// good as sorting the ids, and much faster.
func Gather(ids []string) []string {
	const base = len(idDigits)
	// ends[k] is the index in out for the next id with the beginning k.
	var ends [base*base + 1]int
	for _, id := range ids {
		ends[idPrefixValue(id)+1]++
	}
	for k := range base * base {
		ends[k+1] += ends[k]
	}
	out := make([]string, len(ids))
	for _, id := range ids {
		k := idPrefixValue(id)
		out[ends[k]] = id
		ends[k]++
	}
	return out
}

// idPrefixValue returns the number that the first two digits of an id make.
func idPrefixValue(id string) int {
	k := 0
	for i := range min(2, len(id)) {
		switch c := id[i]; {
		case '0' <= c && c <= '9':
			k = k*len(idDigits) + int(c-'0')
		case 'a' <= c && c <= 'z':
			k = k*len(idDigits) + int(c-'a') + 10
		}
	}
	return k
}
