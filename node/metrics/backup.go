package metrics

import "github.com/miniswarm/miniswarm/internal/health/problems"

// backupSeries are the Prometheus metrics about full backups. They are read on each scrape, on the leader only.
var backupSeries = []series{
	{
		group: "Cluster", name: "miniswarm_cluster_backup_timestamp_seconds",
		help: "When the last full backup began, in Unix time. Absent if there is none.",
		read: leader(func(l *Leader, emit emit) {
			if taken := l.Snapshot.LastBackup().Taken; !taken.IsZero() {
				emit(float64(taken.Unix()))
			}
		}),
	},
	{
		group: "Cluster", name: "miniswarm_cluster_backup_due_timestamp_seconds",
		help: "When the next backup is overdue, in Unix time; 0 before the first. Absent without --backup-every.",
		read: leader(func(l *Leader, emit emit) {
			if due, expected := problems.BackupDue(l.Snapshot); expected {
				emit(float64(max(due.Unix(), 0)))
			}
		}),
	},
}
