package proxyhost

import (
	"os"
	"runtime"
	"runtime/metrics"
	"strconv"
	"strings"
)

// This file decides the reverse proxy's share of the node's memory, measures what its process uses, and sets its rank
// for the kernel's OOM killer.

// shareOf returns the memory limit for the proxies of a node: a quarter of the first 2 GiB, and three quarters of the
// rest. A small node has little to spare, and a large one may do nothing but hold connections.
func shareOf(node int64) int64 {
	const small = 2 << 30
	return min(node, small)/4 + max(node-small, 0)/4*3
}

// afterCollections calls note with the memory in use after each garbage collection, until the process ends.
func afterCollections(note func(live int64)) {
	runtime.AddCleanup(new(*byte), func(struct{}) { // with a pointer, it shares its allocation with no other object
		afterCollections(note)
		used := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
		metrics.Read(used)
		note(int64(used[0].Value.Uint64() + used[1].Value.Uint64()))
	}, struct{}{})
}

// minOOMScore makes the OOM killer overlook a quarter of the node's memory. So it kills replicas before a proxy within
// that size, which all sites need, and the proxy before the daemon and the engine, which have -500.
const minOOMScore = -250

// raiseOOMScore gives up the part of the inherited protection that is below minOOMScore. path is an oom_score_adj.
func raiseOOMScore(path string) {
	text, _ := os.ReadFile(path) // without it, there is nothing to raise
	if score, _ := strconv.Atoi(strings.TrimSpace(string(text))); score < minOOMScore {
		_ = os.WriteFile(path, []byte(strconv.Itoa(minOOMScore)), 0) // raising needs no privilege
	}
}
