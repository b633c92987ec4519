package tasktime

import "time"

// Agents and the leader share these limits. Any other is declared beside its rule.
const (
	// ListenGrace is how long a container may take to open its ports before its status mentions them.
	ListenGrace = 3 * time.Second
	// DefaultMonitor is how long a new task is watched if its service sets no monitor period, as in Docker Swarm.
	DefaultMonitor = 5 * time.Second
	// DefaultReadyTimeout is long enough for programs that copy files or migrate data before they listen.
	DefaultReadyTimeout = 5 * time.Minute
)
