package cluster

import (
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// LabelAutoscale is a label of a service. It enables autoscaling: "min=2,max=12,cpu=0.5".
const LabelAutoscale = "miniswarm.autoscale"

// maxScalings is how many changes of the autoscaler a service keeps.
const maxScalings = 10

// Scaling is one change of the number of replicas that the autoscaler has made.
type Scaling struct {
	Time     time.Time `json:",omitzero"`
	From, To int       `json:",omitempty"`
	Reason   string    `json:",omitempty"`
	// Since is the oldest version of the service from which the result differs only by scalings.
	Since uint64 `json:",omitempty"`
}

// String returns the change with its reason: "autoscaled from 2 to 6: ...".
func (c Scaling) String() string {
	return fmt.Sprintf("autoscaled from %d to %d: %s", c.From, c.To, c.Reason)
}

// Scaled returns the service with another number of replicas. The versions of its specs and the status of its update
// stay, so no task is replaced. The transaction that stores it must have the time now.
func (s *Service) Scaled(replicas int, reason string, now time.Time) *Service {
	change := Scaling{Time: now.UTC(), To: replicas, Reason: reason, Since: s.Version.Index}
	if r := s.Spec.Mode.Replicated; r != nil && r.Replicas != nil {
		change.From = int(*r.Replicas)
	}
	if last, ok := s.JustScaled(); ok {
		change.Since = last.Since
	}
	next := *s
	next.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(replicas))}
	next.Scalings = append(slices.Clone(s.Scalings[max(0, len(s.Scalings)+1-maxScalings):]), change)
	return &next
}

// JustScaled returns the service's last change, if the autoscaler made it.
func (s *Service) JustScaled() (last Scaling, ok bool) {
	if n := len(s.Scalings); n > 0 && s.Scalings[n-1].Time.Equal(s.UpdatedAt) {
		return s.Scalings[n-1], true
	}
	return Scaling{}, false
}

// OnlyScaledSince reports whether nobody but the autoscaler has changed the service since it had that version.
func (s *Service) OnlyScaledSince(version uint64) bool {
	last, ok := s.JustScaled()
	return ok && last.Since <= version && version <= s.Version.Index
}
