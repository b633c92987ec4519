package doctor

import (
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/health/problems"
)

// raisedNeighborLimit is the lowest gc_thresh3 on a node with overlay networks.
const raisedNeighborLimit = 65536

// neighborTable is the state of the kernel's ARP or NDP table, which all containers of a machine share.
type neighborTable struct {
	family                    string // IPv4 or IPv6
	entries, limit, overflows int
}

// neighbors checks the neighbor tables. Only the initial network namespace shows them in proc.
func neighbors(proc fs.FS) (out []problems.Finding) {
	for _, table := range []struct{ family, file string }{{"IPv4", "arp_cache"}, {"IPv6", "ndisc_cache"}} {
		stat, statErr := fs.ReadFile(proc, "net/stat/"+table.file)
		limit, limitErr := fs.ReadFile(proc, "sys/net/"+strings.ToLower(table.family)+"/neigh/default/gc_thresh3")
		if statErr != nil || limitErr != nil {
			continue
		}
		t := neighborTable{family: table.family, limit: number(strings.TrimSpace(string(limit)))}
		for _, n := range statColumn(string(stat), "entries") {
			t.entries = n // every CPU's row has the total
		}
		for _, n := range statColumn(string(stat), "table_fulls") {
			t.overflows += n
		}
		out = append(out, t.finding())
	}
	return out
}

// statColumn returns a column of a file in /proc/net/stat, which has a header and a row for each CPU.
func statColumn(text, name string) (values []int) {
	header, rows, _ := strings.Cut(text, "\n")
	column := slices.Index(strings.Fields(header), name)
	for row := range strings.Lines(rows) {
		if fields := strings.Fields(row); column >= 0 && column < len(fields) {
			n, _ := strconv.ParseInt(fields[column], 16, 0)
			values = append(values, int(n))
		}
	}
	return values
}

// finding evaluates the table. The kernel counts overflows since boot, so they are a warning only while a cause
// remains.
func (t neighborTable) finding() problems.Finding {
	const check = "neighbor table"
	says := fmt.Sprintf("the %s neighbor table has %d of at most %d entries", t.family, t.entries, t.limit)
	if t.overflows > 0 {
		says += fmt.Sprintf(", and has overflowed %s since boot", humanize.Count(t.overflows, "time"))
	}
	raise := fmt.Sprintf("'sysctl -w net.%s.neigh.default.gc_thresh3=%d', and add that setting to /etc/sysctl.d.",
		strings.ToLower(t.family), max(2*t.limit, raisedNeighborLimit))
	nearlyFull := t.entries > t.limit/10*9
	stillTooSmall := t.overflows > 0 && t.limit < raisedNeighborLimit
	switch {
	case nearlyFull || stillTooSmall:
		return problems.Warn(check, "Run "+raise, "%s; connections stall while it is full", says)
	case t.overflows > 0:
		f := problems.Note(check, "%s, possibly before its limit was raised", says)
		f.Cure = "Only if the number of overflows still grows, run " + raise
		return f
	}
	return problems.Pass(check, "%s", says)
}
