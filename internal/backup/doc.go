// Package backup is the room of whole backups: the cluster's state, its images and its volumes in one stream. It has
// no code.
//
// The way of "miniswarm backup --all", from the command to the disk:
//
//	cmd/miniswarm/internal/backup  fetches the state, the blobs and the volumes, and hands the stream to its destination
//	archive                        writes and reads the stream
package backup
