package cluster

import "iter"

// OneOff marks a task that runs one command with the spec of a service, and is none of its replicas. It is immutable.
//
// The ServiceID of such a task is empty. So whatever counts, updates or routes the tasks of a service cannot find it,
// and code that lists it must use [Task.Owner] or [Snapshot.OneOffs]. It has the Slot of the replica whose volumes it
// mounts.
type OneOff struct {
	ServiceID string `json:",omitempty"`
	// Detached is set if the task outlives the CLI command that started it.
	Detached bool `json:",omitempty"`
	// Height and Width are the first size of its terminal, 0 if that is not known.
	Height, Width uint16 `json:",omitempty"`
}

// Owner returns the id of the service that a replica or a one-off task belongs to, "" for an attachment.
func (t *Task) Owner() string {
	if t.OneOff != nil {
		return t.OneOff.ServiceID
	}
	return t.ServiceID
}

// OneOffs yields the one-off tasks of a service, or with "" those of all services.
func (s *Snapshot) OneOffs(serviceID string) iter.Seq[*Task] {
	return func(yield func(*Task) bool) {
		for t := range s.TasksOfService("") {
			if t.OneOff != nil && (serviceID == "" || t.OneOff.ServiceID == serviceID) && !yield(t) {
				return
			}
		}
	}
}
