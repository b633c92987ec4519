// Package intset has a compact set of small integers.
package intset

import (
	"iter"
	mathbits "math/bits"
)

// Set is a set of small non-negative integers, such as slot numbers. A million members take 128 KiB, and the lowest
// member or gap is found word by word.
type Set struct {
	words []uint64
	n     int
}

// Len returns the number of members.
func (b *Set) Len() int { return b.n }

// Has reports whether i is a member.
func (b *Set) Has(i int) bool {
	w := i >> 6
	return w < len(b.words) && b.words[w]&(1<<(i&63)) != 0
}

// Put adds i to the set or removes it.
func (b *Set) Put(i int, member bool) {
	if b.Has(i) == member {
		return
	}
	w := i >> 6
	for w >= len(b.words) {
		b.words = append(b.words, 0)
	}
	b.words[w] ^= 1 << (i & 63)
	if member {
		b.n++
	} else {
		b.n--
	}
}

// Next returns the lowest member that is at least i, or -1.
func (b *Set) Next(i int) int {
	for w := i >> 6; w < len(b.words); w++ {
		word := b.words[w]
		if w == i>>6 {
			word &^= 1<<(i&63) - 1
		}
		if word != 0 {
			return w<<6 + mathbits.TrailingZeros64(word)
		}
	}
	return -1
}

// All yields the members in ascending order. The set may change meanwhile.
func (b *Set) All() iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := b.Next(0); i >= 0 && yield(i); {
			i = b.Next(i + 1)
		}
	}
}

// Gap returns the lowest integer that is at least i and not a member.
func (b *Set) Gap(i int) int {
	for w := i >> 6; w < len(b.words); w++ {
		word := ^b.words[w]
		if w == i>>6 {
			word &^= 1<<(i&63) - 1
		}
		if word != 0 {
			return w<<6 + mathbits.TrailingZeros64(word)
		}
	}
	return max(i, len(b.words)<<6)
}

// Clear removes all members.
func (b *Set) Clear() {
	clear(b.words)
	b.n = 0
}
