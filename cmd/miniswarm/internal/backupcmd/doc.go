// Package backupcmd has the commands for backup and recovery: "miniswarm backup", "recover" and "rejoin".
//
// With --all, backup makes a full backup, which includes images and volumes (fullbackup.go), and recover performs a
// disaster recovery from it. Package fullbackup collects the data. The daemon restores it, so recover only sends the
// backup and prints the report (recoverreport.go, disasterrecovery.go).
package backupcmd
