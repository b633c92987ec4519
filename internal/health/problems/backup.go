package problems

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
)

// This file is for monitoring backups: it reports when the last full backup is overdue or lacks data.

// Stored by 0.7: [cluster.Backup.Lacks] follows the host's name and lacksSeparator.
const lacksSeparator = "; it lacks "

// BackupLacks returns the data that a backup lacks. Only releases before 0.11 recorded such backups.
func BackupLacks(b cluster.Backup) string {
	_, lacks, _ := strings.Cut(b.Host, lacksSeparator)
	return cmp.Or(b.Lacks, lacks)
}

// DescribeBackup says when a backup was made, and what it has.
func DescribeBackup(b cluster.Backup, now time.Time) string {
	if b.Taken.IsZero() {
		return "none"
	}
	age := volumelist.Ago(now, b.Taken)
	if wallclock.Future(b.Taken, now) {
		age = "which is in the future"
	}
	host, _, _ := strings.Cut(b.Host, lacksSeparator)
	text := fmt.Sprintf("%s, %s (%s with %s, saved by %s)", b.Taken.UTC().Format("2006-01-02 15:04 MST"),
		age, humanize.Bytes(b.Bytes), humanize.Count(b.Volumes, "volume"), host)
	if BackupLacks(b) != "" {
		text += ", without some data"
	}
	return text
}

// BackupDue returns when the last backup becomes overdue, and false if the cluster expects none. A quarter of the
// period is added, because a backup takes time, and a night can have an hour more.
func BackupDue(snap *cluster.Snapshot) (time.Time, bool) {
	if snap.Cluster() == nil {
		return time.Time{}, false
	}
	every := settings.BackupPeriod(snap.Cluster().Spec.Labels)
	return snap.LastBackup().Taken.Add(every + every/4), every > 0
}

// Backup finds a backup that is overdue or lacks data. Without --backup-every it raises no alert, because the owner may
// save the data in another way.
func Backup(snap *cluster.Snapshot, hasVolumes bool, now time.Time) []Finding {
	const check = "backup"
	last := snap.LastBackup()
	due, expected := BackupDue(snap)
	lacks, title := BackupLacks(last), "last complete backup"
	if lacks != "" {
		title = "last backup"
	}
	var f Finding
	switch {
	case expected && (now.After(due) || wallclock.Future(last.Taken, now)):
		f = Warn(check, "Find the reason on the managers: 'journalctl -u miniswarm-backup'. Then make one: "+
			"'systemctl reset-failed miniswarm-backup; systemctl restart miniswarm-backup', or "+
			"'miniswarm backup --all --key-file KEY FILE'.",
			"a backup is overdue: one is expected every %s; %s: %s",
			settings.BackupEvery.Text(snap.Cluster().Spec.Labels), title, DescribeBackup(last, now)).About(check)
	case lacks != "":
		f = Warn(check, "It lacks "+lacks+". Then make another backup.", "%s: %s", title, DescribeBackup(last, now))
		if expected {
			f = f.About(check + "/partial")
		}
	case expected:
		f = Pass(check, "%s: %s", title, DescribeBackup(last, now))
	case !last.Taken.IsZero():
		f = Note(check, "%s: %s", title, DescribeBackup(last, now))
		f.Cure = "To get an alert when backups stop, run 'miniswarm update --backup-every 24h'."
	case hasVolumes:
		f = Note(check, "the cluster has volumes, but no recorded backup of them")
		f.Cure = "Make one with 'miniswarm backup --all --key-file KEY FILE', and set up miniswarm-backup.timer."
	default:
		return nil
	}
	return []Finding{f}
}
