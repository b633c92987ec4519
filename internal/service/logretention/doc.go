// Package logretention implements log retention: it retains the logs of removed containers on their node.
//
// The agent saves a log just before it removes the container (agent/logretention.go). The leader tells it the limits,
// and which of its services still exist (manager/dispatcher/logretention.go). A manager asks all nodes for their lines,
// and merges them with those of existing tasks (manager/engineapi/internal/logs/retained.go).
//
// A log is cut into compressed chunks. Chunks are appended to files, each of which has one service's logs of one
// [class], so that a tiny log takes no disk block and no inode of its own. Only whole files are removed. A file's name
// and time of modification say all that [surplus] needs to know, so there is no index to repair.
package logretention
