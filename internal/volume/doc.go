// Package volume is the subsystem that knows where local volumes are. It has no code. internal/transfer moves them.
//
// volumereport finds a node's volumes and their sizes, and the agent reports them. volumelist makes "volume ls" and
// "volume rm" of the reports, and volumeplace keeps a replica where its data is. treecopy copies a volume's files.
//
// All of this needs only a volume's name. replicadata gives one to a stack's anonymous volumes and writable files, and
// hostdata to its bind mounts.
package volume
