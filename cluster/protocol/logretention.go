package protocol

import (
	"slices"
	"time"
)

// LogKeeping configures log retention: which logs of removed tasks an agent retains. It replaces the previous
// LogKeeping, and precedes the assignments that it concerns.
type LogKeeping struct {
	// Age and Size limit the logs of the node. Both are 0 if it keeps none.
	Age  time.Duration
	Size int64
	// Services has the sorted ids of those services that still exist, among Hello.LogServices and the services of the
	// tasks that were sent since. The logs of all others are removed.
	Services []string
}

// Keeps reports whether the logs of a service are retained.
func (k LogKeeping) Keeps(serviceID string) bool {
	_, found := slices.BinarySearch(k.Services, serviceID)
	return found && k.Age > 0
}

// KeptLogs selects retained logs, which are those of removed tasks.
type KeptLogs struct {
	// Services has ids, and is empty for all services. Task is an id prefix.
	Services []string `json:",omitempty"`
	Task     string   `json:",omitempty"`
	// Until is the time of the latest line, or zero.
	Until time.Time `json:",omitzero"`
	// TailOfAll says that the reader wants only the last lines of all tasks together, and counts them itself.
	TailOfAll bool `json:",omitempty"`
}

// Includes reports whether the logs of a service are asked for.
func (k *KeptLogs) Includes(serviceID string) bool {
	return len(k.Services) == 0 || slices.Contains(k.Services, serviceID)
}

// RemovedTask is what a node remembers of a task whose log it retains.
type RemovedTask struct {
	ID, ServiceID string
	Slot          int
	OneOff        bool `json:",omitempty"`
}
