package problems

import (
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

func TestBackup(t *testing.T) {
	now := time.Date(2026, 3, 4, 12, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		every   string
		age     time.Duration // 0 means no backup
		volumes bool
		says    string
		problem bool
	}{
		{},
		{volumes: true, says: "has volumes, but no recorded backup"},
		{age: 1000 * time.Hour, says: "5 weeks ago"},
		{every: "24h", says: "last complete backup: none", problem: true},
		{every: "24h", age: 26 * time.Hour, says: "2026-03-03 10:00 UTC, 26 hours ago (1 KiB with 2 volumes, saved by vm1)"},
		{every: "24h", age: -2400 * time.Hour, says: "which is in the future", problem: true},
		{every: "1d", age: 31 * time.Hour, says: "overdue: one is expected every 1d", problem: true},
	} {
		object := &cluster.Cluster{}
		object.ID, object.Spec.Labels = "c", map[string]string{settings.BackupEvery.Label: c.every}
		if c.age != 0 {
			object.LastBackup = cluster.Backup{Taken: now.Add(-c.age), Host: "vm1", Bytes: 1024, Volumes: 2}
		}
		snap := snapshot(t, now, cluster.CreateOf(object))
		found := Backup(snap, c.volumes, now)
		if (found == nil) != (c.says == "") || found != nil && !strings.Contains(found[0].Says, c.says) {
			t.Errorf("%+v: found %+v", c, found)
		}
		if list := Stored(snap, nil, now); (len(list) > 0) != c.problem {
			t.Errorf("%+v: the problems are %+v", c, list)
		}
	}
}

func TestTheRecordOfAPartialBackupStillWarns(t *testing.T) {
	for _, last := range []cluster.Backup{{Host: "vm1", Lacks: "/srv/media"}, {Host: "vm1; it lacks /srv/media"}} {
		c, state := &cluster.Cluster{LastBackup: last}, cluster.NewState()
		c.ID, c.Spec.Name, c.LastBackup.Taken = "c", cluster.ClusterName, time.Now()
		state.Restore(c)
		f := Backup(state.Snapshot(), true, time.Now())[0]
		if f.Level != Warning || strings.Contains(f.Says, "complete") || !strings.Contains(f.Cure, "/srv/media") {
			t.Errorf("for %+v, doctor finds %+v", last, f)
		}
	}
}
