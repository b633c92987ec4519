package cluster

import (
	"iter"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// AccessEntry is an entry of the audit log, which records who did what. Nothing depends on these entries, so storing
// one makes no [Event].
type AccessEntry struct {
	ID         string
	swarm.Meta `json:"-"`
	// Time is when the request was answered, by the clock of the manager that got it.
	Time time.Time
	// Who, What and Reason are human-readable text.
	Who, What string
	Result    AccessResult
	Reason    string `json:",omitempty"`
	// Count is the number of requests that the entry stands for.
	Count int
}

// AccessResult says how a request ended. The values are stored, and shown to users.
type AccessResult string

// The results of a request.
const (
	AccessDone AccessResult = "done"
	// AccessStarted is the result of a request whose work goes on after the response has begun.
	AccessStarted AccessResult = "started"
	AccessRefused AccessResult = "refused"
	AccessFailed  AccessResult = "failed"
)

// AccessEntries yields the entries of the audit log, in no useful order.
func (s *Snapshot) AccessEntries() iter.Seq[*AccessEntry] { return all[*AccessEntry](s, KindAccess) }

// Kind implements Object.
func (*AccessEntry) Kind() Kind { return KindAccess }

// ObjectID implements Object.
func (e *AccessEntry) ObjectID() string { return e.ID }

// ObjectName implements Object.
func (e *AccessEntry) ObjectName() string { return "" }

// ObjectMeta implements Object.
func (e *AccessEntry) ObjectMeta() swarm.Meta { return e.Meta }

func (e *AccessEntry) copied() Object     { c := *e; return &c }
func (e *AccessEntry) stamp(m swarm.Meta) { e.Meta = m }
