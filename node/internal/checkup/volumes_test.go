package checkup

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
	"github.com/miniswarm/miniswarm/internal/volume/volumereport"
)

func TestVolumeFindings(t *testing.T) {
	state, now := cluster.NewState(), time.Now()
	for name, replicas := range map[string]uint64{"pg": 1, "dump": 1, "web": 2} {
		s := &cluster.Service{}
		s.ID, s.Spec.Name, s.Spec.Mode.Replicated = name, name, &swarm.ReplicatedService{Replicas: &replicas}
		state.Restore(s)
	}
	on := func(node string, services ...string) volumelist.Entry {
		e := volumelist.Entry{Name: "db", Node: node, State: volumelist.Current, Size: 2048, Exact: true}
		for _, s := range services {
			e.Services = append(e.Services, volumelist.Service{ID: s, Name: s})
		}
		return e
	}
	withFree := func(free int64) volumelist.Entry {
		e := on("a", "pg")
		e.Disk = volumereport.Disk{Free: free, Total: 100 << 30}
		return e
	}
	copied := func(c volumelist.Copy) volumelist.Entry {
		c.Taken = now.Add(-3 * time.Hour)
		return volumelist.Entry{Name: "db", Node: "b", State: volumelist.Standby, Copy: &c}
	}
	type entries = []volumelist.Entry
	for _, c := range []struct {
		entries entries
		level   problems.Level
		says    string
	}{
		{entries{withFree(50 << 30), copied(volumelist.Copy{})}, problems.Ok, "1 volume;"},
		{entries{withFree(4 << 30)}, problems.Warning, "a has 4 GiB free of 100 GiB; it holds volume db (2 KiB)"},
		{entries{withFree(1 << 20)}, problems.Failure, "1 MiB free"},
		{entries{on("a", "pg"), on("b")}, problems.Warning, "a (2 KiB, used by pg), b (2 KiB)"},
		{entries{on("a", "pg"), on("b", "dump")}, problems.Warning, "on 2 nodes"},
		{entries{on("a", "web"), on("b", "web"), on("c")}, problems.Ok, "1 volume;"},
		{entries{on("a"), on("b")}, problems.Ok, "unused, and on several nodes"},
		{entries{copied(volumelist.Copy{Overdue: true})}, problems.Warning, "is overdue; its data is from 3 hours ago"},
		{entries{copied(volumelist.Copy{Error: "no space"})}, problems.Warning, "has failed (no space)"},
	} {
		found := Volumes(state.Snapshot(), &volumelist.List{Time: now, Volumes: c.entries})
		if problems.Worst(found) != c.level || !strings.Contains(found[0].Says, c.says) {
			t.Errorf("got %+v, want %s with %q", found, c.level, c.says)
		}
	}
}
