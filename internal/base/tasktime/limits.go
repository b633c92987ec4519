package tasktime

import "time"

// These are the limits by which agents, the leader and doctor decide whether a replica or a release works.
const (
	// ListenGrace is how long a container may take to open its ports before its status mentions them.
	ListenGrace = 3 * time.Second
	// DefaultMonitor is how long a new task is watched if its service sets no monitor period, as in Docker Swarm.
	DefaultMonitor = 5 * time.Second
	// ResponseTimeout is how long something that works may take: a site to respond, or the orchestrator to react.
	ResponseTimeout = 5 * time.Second
	// ErrorGrace is how long a program may crash or respond with errors before that counts as its normal state.
	ErrorGrace = 10 * time.Second
	// StallTimeout is how long nothing may happen: no task changes, or a program that has just started does not respond.
	StallTimeout = 30 * time.Second
	// SlowStart is how long a program may take to start while no old replica is protected by waiting longer.
	SlowStart = time.Minute
	// DefaultReadyTimeout is long enough for programs that copy files or migrate data before they listen.
	DefaultReadyTimeout = 5 * time.Minute
	// CrashWindow is the time within which two crashes of a replica are a crash loop.
	CrashWindow = 5 * time.Minute
)
