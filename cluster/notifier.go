package cluster

import (
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// NotifierID is the id of the only [Notifier].
const NotifierID = "default"

// Notifier has the webhook to which alerts are sent, and their delivery state. It exists only while alerts are enabled.
type Notifier struct {
	ID string
	swarm.Meta
	// URL is a secret: whoever has it can post to the receiver. The API never returns it.
	URL string
	// Alerts are ordered by their beginning.
	Alerts []Alert `json:",omitempty"`
}

// Alert is an ongoing problem, or a resolved one whose resolution has not been delivered to the webhook yet.
type Alert struct {
	// Key says what has failed. It stays the same while numbers in the text change.
	Key string
	// Says and Cure are doctor's message and hint from when the problem began.
	Says, Cure string
	Began      time.Time
	Ended      time.Time `json:",omitzero"`
	// Told is set once the webhook has accepted the notification that the problem began.
	Told bool `json:",omitempty"`
}

// Notifier returns the notifier, nil if failures are not reported.
func (s *Snapshot) Notifier() *Notifier { return get[*Notifier](s, KindNotifier, NotifierID) }

// Kind implements Object.
func (*Notifier) Kind() Kind { return KindNotifier }

// ObjectID implements Object.
func (n *Notifier) ObjectID() string { return n.ID }

// ObjectName implements Object.
func (n *Notifier) ObjectName() string { return "" }

// ObjectMeta implements Object.
func (n *Notifier) ObjectMeta() swarm.Meta { return n.Meta }

func (n *Notifier) copied() Object     { c := *n; return &c }
func (n *Notifier) stamp(m swarm.Meta) { n.Meta = m }
