package doctor

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/miniswarm/miniswarm/internal/health/problems"
)

func TestNeighborTables(t *testing.T) {
	for _, c := range []struct {
		entries, limit, overflowsPerCPU int
		level                           problems.Level
		note                            bool
		says, hint                      string
	}{
		{600, 1024, 0, problems.Ok, false, "600 of at most 1024", ""},
		{20, 1024, 755, problems.Warning, false, "overflowed 1510 times", "gc_thresh3=65536"},
		{20, 65536, 755, problems.Ok, true, "overflowed 1510 times", "still grows"},
		{65000, 65536, 0, problems.Warning, false, "65000 of", "gc_thresh3=131072"},
	} {
		row := fmt.Sprintf("%08x 00000007 %08x\n", c.entries, c.overflowsPerCPU)
		for family, file := range map[string]string{"ipv4": "arp_cache", "ipv6": "ndisc_cache"} {
			got := neighbors(fstest.MapFS{
				"net/stat/" + file: {Data: []byte("entries  allocs table_fulls\n" + row + row)},
				"sys/net/" + family + "/neigh/default/gc_thresh3": {Data: fmt.Appendln(nil, c.limit)},
			})
			if len(got) != 1 || got[0].Level != c.level || got[0].Notable != c.note ||
				!strings.Contains(got[0].Says, c.says) || !strings.Contains(got[0].Cure, c.hint) {
				t.Errorf("%s, %+v: %+v", family, c, got)
			}
		}
	}
}
