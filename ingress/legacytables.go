package ingress

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// This file detects changes to the tables of iptables-legacy, as by a firewall reload, so that the mesh can restore its
// rules there. Unlike nftables, these tables have to be polled.

// legacyInterval is how often the tables of iptables-legacy are compared. The kernel does not report their changes.
const legacyInterval = 400 * time.Millisecond

// legacyTable is the kernel's struct ipt_getinfo. It changes when a rule is added or deleted.
type legacyTable struct {
	Name                   [32]byte
	Hooks                  uint32
	ChainStarts, ChainEnds [5]uint32
	Rules, Size            uint32
}

// readLegacyTables describes the tables of iptables-legacy in which the mesh has rules, without starting a process. It
// leaves out those that it cannot read: Verify checks their rules too.
func readLegacyTables() (all []legacyTable) {
	// Querying a table that does not exist would create it.
	existing, _ := os.ReadFile("/proc/thread-self/net/ip_tables_names")
	if len(existing) == 0 {
		return nil
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	defer unix.Close(fd)
	for name := range strings.FieldsSeq(string(existing)) {
		if name != inputChain.table && name != rawChain.table {
			continue
		}
		const getInfo = 64 // IPT_SO_GET_INFO
		var t legacyTable
		copy(t.Name[:], name)
		size := uint32(unsafe.Sizeof(t))
		_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_IP, getInfo,
			uintptr(unsafe.Pointer(&t)), uintptr(unsafe.Pointer(&size)), 0)
		if errno == 0 {
			all = append(all, t)
		}
	}
	return all
}

// hasLegacyTables reports whether iptables-legacy or ip6tables-legacy is in use.
func hasLegacyTables() bool {
	four, _ := os.ReadFile("/proc/thread-self/net/ip_tables_names")
	six, _ := os.ReadFile("/proc/thread-self/net/ip6_tables_names")
	return len(four)+len(six) > 0
}

// legacyWatch repairs the mesh's rules in iptables-legacy.
type legacyWatch struct {
	m       *Mesh
	checked []legacyTable // as they were during the last check
	// unchanged counts the checks in a row that left the tables like that.
	unchanged int
}

// check checks the rules if their tables have changed. It returns the pause before the next call.
func (w *legacyWatch) check(ctx context.Context) (time.Duration, error) {
	tables := readLegacyTables()
	if len(tables) == 0 {
		return w.m.verifyInterval, nil
	}
	if !slices.Equal(tables, w.checked) {
		w.unchanged = 0
	}
	// One check is not enough: it may have repaired a rule that was deleted again at once.
	if w.unchanged >= 2 {
		return legacyInterval, nil
	}
	w.m.mu.Lock()
	applied := w.m.applied
	w.m.mu.Unlock()
	if !applied {
		return legacyInterval, nil
	}
	w.checked = nil
	if err := w.m.repairFirewalls(ctx); err != nil {
		return 5 * legacyInterval, err
	}
	// After a repair, the same damage must count as a change again.
	if slices.Equal(tables, readLegacyTables()) {
		w.checked = tables
		w.unchanged++
	}
	return legacyInterval, nil
}
