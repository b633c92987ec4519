package ingress

import (
	"bytes"
	"os"

	"github.com/miniswarm/miniswarm/ingress/nft"
)

// Only one process in a network namespace can own the data plane, and its rules outlive it. These functions let a
// daemon tell rules that an earlier daemon left behind from those of a running one.

// Taken reports whether any process has the data plane of the calling thread's network namespace. Unlike [New], it
// does not get in the way of a process that takes the data plane just then.
func Taken() bool {
	sockets, _ := os.ReadFile("/proc/thread-self/net/unix")
	return bytes.Contains(sockets, []byte(" @"+lockName+"\n"))
}

// HasRules reports whether the calling thread's network namespace has the nftables table of a mesh. On an error it
// returns false.
func HasRules() bool {
	found, _ := nft.HasTable()
	return found
}
