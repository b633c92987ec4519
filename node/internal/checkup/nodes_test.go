package checkup

import (
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/health/problems"
)

func TestAHalfDoneUpgradeNamesTheFewAndCountsTheMany(t *testing.T) {
	got := Versions(map[string][]string{"0.10+1": strings.Fields("a b c d e f"), "0.9+2": {"g", "h"}})
	if len(got) != 1 || got[0].Level != problems.Warning ||
		!strings.HasSuffix(got[0].Says, ": 0.9+2 on g, h; 0.10+1 on 6 nodes") {
		t.Errorf("got %+v", got)
	}
	if got := Versions(nil); got != nil {
		t.Errorf("with one version: %+v", got)
	}
}
