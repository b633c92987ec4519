// Package converge waits until services run as a command has written them.
//
// It shows the progress until the leader has a result, and then reports which task failed and why.
package converge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/docker/cli/cli/streams"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/settings"
)

// Waiter waits for the services of one command.
type Waiter struct {
	Changes
	Client   client.APIClient
	Out, Err *streams.Out
	// Terminal is standard output for the display of progress, which has escape codes of its own.
	Terminal *streams.Out
	// OfRelease is set if the services belong to a release of a stack, which is rolled back as a whole.
	OfRelease bool
	// Since is when the change began; see [outcome.Options].
	Since time.Time
	// FailFast is set if a rollback follows the first failure. The rollback must begin while nodes still make new
	// connections wait for the replica that is being replaced.
	FailFast bool
	// IsNewNote reports whether the user has yet to see a note, a warning about something that may be intended, for a
	// service. If it is nil, all notes are printed.
	IsNewNote func(service, text string) bool
	// Stopped lists the tasks that the command may stop. If it is nil, they are those of the written services.
	Stopped func(context.Context) ([]swarm.Task, error)
	// IsOvertaken, if set, reports whether a newer command has taken over the services.
	IsOvertaken func(context.Context) bool
	// Shown has the hints that the command has printed, and is shared by its waiters. If it is nil, hints are repeated.
	Shown map[string]bool

	// clockOffset is how far the cluster's clock is ahead, nil until that is needed.
	clockOffset *time.Duration
	// stops has the replicas that were stopping at stopsRead.
	stops     []stop
	stopsRead time.Time
}

// Changes is what a command has done to services.
type Changes struct {
	// Began is when the command has connected, by this machine's clock.
	Began time.Time
	// Written has the ids of the created and updated services, in that order.
	Written []string
	// Forced has the ids of the services that were updated with --force.
	Forced []string
	// Rollback is set if the command asks for a rollback, which is then no failure.
	Rollback bool

	names  map[string]string // by id
	counts map[string]int    // by id
}

// RememberName notes the name of a service that is written or removed.
func (c *Changes) RememberName(id, name string) {
	if c.names == nil {
		c.names = make(map[string]string)
	}
	c.names[id] = name
}

// RememberCount notes the replica count to which the command has scaled a service.
func (c *Changes) RememberCount(id string, count int) {
	if c.counts == nil {
		c.counts = make(map[string]int)
	}
	c.counts[id] = count
}

// ServiceName returns the name of a service, or its id if the name is not known.
func (c *Changes) ServiceName(id string) string { return cmp.Or(c.names[id], id) }

// ErrOverridden means that another command has changed the replica count that a command waits for.
var ErrOverridden = errors.New("another command has scaled it")

// checkCount returns [ErrOverridden] if a service no longer has the replica count that the command has given it.
func (w Waiter) checkCount(svc swarm.Service) error {
	asked, isScaled := w.counts[svc.ID]
	if w.Rollback || w.OfRelease || isRollingBack(svc) { // the count is not the command's to choose
		return nil
	}
	if now := settings.Replicas(&svc.Spec); isScaled && now != asked && !settings.ScalingPolicyOf(&svc.Spec).On() {
		return fmt.Errorf("service %s was not scaled to %d: %w to %d meanwhile", svc.Spec.Name, asked, ErrOverridden, now)
	}
	return nil
}

// once returns a hint, or "" if the command has shown it.
func (w Waiter) once(hint string) string {
	if w.Shown[hint] {
		return ""
	}
	if w.Shown != nil {
		w.Shown[hint] = true
	}
	return hint
}

// progress prints lines about a normal wait, if there are any.
func (w Waiter) progress(lines string) {
	if lines != "" {
		fmt.Fprintln(w.Out, lines)
	}
}

// warn prints a warning, if there is one.
func (w Waiter) warn(text string) {
	if text != "" {
		fmt.Fprintln(w.Err, text)
	}
}
