// Package backup is the subsystem for full backups: the cluster's state, its images and its volumes in one stream. It
// has no code.
//
// The path of "miniswarm backup --all", from the command to the disk:
//
//	backuplock                                 waits for other backups, and records a complete one
//	cmd/miniswarm/internal/fullbackup/all.go   fetches the state, the blobs and the volumes
//	contents                                   finds them in the state, and names what no backup has
//	internal/transfer/volumehost/archives.go   reads the volumes of a service at one moment
//	archive                                    writes and reads the stream
//	cmd/miniswarm/internal/fullbackup          hands it to a file or a program, which keeps it only if complete
package backup
