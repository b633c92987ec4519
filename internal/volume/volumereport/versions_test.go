package volumereport

import (
	"fmt"
	"testing"

	"github.com/docker/docker/api/types/volume"
)

func TestVersionsDoNotFillTheReport(t *testing.T) {
	all := []*volume.Volume{{Name: "db"}}
	for year := range Limit {
		all = append(all, &volume.Volume{Name: "version", CreatedAt: fmt.Sprint(2000 + year)})
	}
	tracker := &Tracker{IsVersion: func(v volume.Volume) bool { return v.Name != "db" }}
	if got := tracker.withoutOldVersions(all); len(got) >= Limit || got[0] != all[0] || got[1] != all[Limit] {
		t.Errorf("%d volumes are reported, first %v and %v", len(got), got[0], got[1])
	}
}
