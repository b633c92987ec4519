package volumelist

import (
	"fmt"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
)

// This file formats the entries of 'volume ls'. An entry is a volume, or a copy of it, on one node. Its Doubt says why
// it may be out of date, such as a node that is down.

// Bytes returns a size for people.
func Bytes(n int64) string {
	if n == cluster.UnknownSize {
		return "unknown"
	}
	return humanize.Bytes(n)
}

// SizeText returns the size, with a tilde if it is rough.
func (e Entry) SizeText() string {
	if e.Exact || e.State == Standby || e.Size == cluster.UnknownSize {
		return Bytes(e.Size)
	}
	return "~" + Bytes(e.Size)
}

// NodeText returns the node with the doubt about it.
func (e Entry) NodeText() string {
	if e.Doubt == "" {
		return e.Node
	}
	return fmt.Sprintf("%s (%s)", e.Node, e.Doubt)
}

// Users returns the names of the services, and then the containers of no service.
func (e Entry) Users() (users []string) {
	for _, s := range e.Services {
		users = append(users, s.Name)
	}
	for _, name := range e.Containers {
		users = append(users, "container "+name)
	}
	return users
}

// Status says what the entry is, with ages at the time now.
func (e Entry) Status(now time.Time) string {
	var parts []string
	switch {
	case e.LeftBehind:
		parts = append(parts, "outdated, left behind by its replica")
	case e.State == Outdated:
		parts = append(parts, fmt.Sprintf("outdated, moved to %s %s", e.MovedTo, Ago(now, e.Since)))
	case e.State == Arriving:
		return fmt.Sprintf("arriving from %s", e.Transfer.From)
	case e.Gone:
		parts = append(parts, "gone from its node, see 'miniswarm doctor'")
	case e.State == Current:
		parts = append(parts, "current")
	case e.Copy.Taken.IsZero():
		parts = append(parts, "spare copy, not whole yet")
	default:
		parts = append(parts, "spare copy, taken "+Ago(now, e.Copy.Taken))
	}
	if !e.Expires.IsZero() {
		parts = append(parts, e.ExpiryText(now))
	}
	if c := e.Copy; c != nil {
		if c.Schedule != "" {
			parts = append(parts, "schedule "+c.Schedule)
		}
		if c.Overdue {
			parts = append(parts, "overdue")
		}
		if c.Error != "" {
			parts = append(parts, "last attempt failed")
		}
	}
	switch t := e.Transfer; {
	case t == nil:
	case e.State == Standby:
		parts = append(parts, "copying now")
	case t.Kind == cluster.TransferCopy:
		parts = append(parts, "copying to "+t.To)
	default:
		parts = append(parts, fmt.Sprintf("moving to %s (step: %s)", t.To, t.Step))
	}
	return strings.Join(parts, ", ")
}

// ExpiryText says when an entry with [Entry.Expires] is deleted.
func (e Entry) ExpiryText(now time.Time) string {
	return "expires in " + strings.ToLower(units.HumanDuration(e.Expires.Sub(now)))
}

// String names the entry in a sentence.
func (e Entry) String() string {
	what := map[State]string{Standby: "the standby copy of ", Outdated: "the outdated copy of "}[e.State]
	if e.Size == cluster.UnknownSize {
		return fmt.Sprintf("%svolume %s on %s", what, e.Name, e.Node)
	}
	return fmt.Sprintf("%svolume %s on %s (%s)", what, e.Name, e.Node, e.SizeText())
}

// Ago returns an age in Docker's words.
func Ago(now, then time.Time) string {
	return strings.ToLower(units.HumanDuration(now.Sub(then))) + " ago"
}
