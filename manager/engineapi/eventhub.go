package engineapi

import (
	"context"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/base/beat"
)

const (
	// maxPastEvents is how many past events are kept for requests with since, as in Docker.
	maxPastEvents = 256
	// maxReaderLag is how many events a reader may lag behind. Then its stream ends, so that the client notices that
	// events are missing.
	maxReaderLag = 1024
	// watchRetry is the pause before the next attempt to watch the cluster.
	watchRetry = beat.Base
)

// eventHub keeps the latest events of the cluster and sends new events to its readers.
type eventHub struct {
	nodes nodeVersions

	mu      sync.Mutex
	past    []events.Message             // guarded by mu; the latest, oldest first
	readers map[chan events.Message]bool // guarded by mu
}

func newEventHub() *eventHub {
	return &eventHub{nodes: nodeVersions{alike: map[string]versionRange{}}, readers: map[chan events.Message]bool{}}
}

// publish sends an event to all readers. It closes the channel of a reader that lags.
func (h *eventHub) publish(m events.Message) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.past) == maxPastEvents {
		h.past = append(h.past[:0], h.past[1:]...)
	}
	h.past = append(h.past, m)
	for ch := range h.readers {
		select {
		case ch <- m:
		default:
			delete(h.readers, ch)
			close(ch)
		}
	}
}

// subscribe returns the past events and a channel for new ones, which is closed if its reader lags. stop ends the
// subscription.
func (h *eventHub) subscribe() (past []events.Message, next <-chan events.Message, stop func()) {
	ch := make(chan events.Message, maxReaderLag)
	h.mu.Lock()
	defer h.mu.Unlock()
	past = append(past, h.past...)
	h.readers[ch] = true
	return past, ch, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.readers, ch)
	}
}

// Run publishes the events of the cluster while this node is a manager, until ctx ends. Without Run, /events has only
// the events of the engine, and the access log is stored only when it is read.
func (s *Server) Run(ctx context.Context) error {
	var others sync.WaitGroup
	defer others.Wait()
	others.Go(func() { s.explainIndex.keep(ctx, s.cfg.Local) })
	others.Go(func() { s.accessLog.Run(ctx, s.cfg.Logger) })
	for {
		if c, err := s.forwarder.manager(); err == nil {
			s.events.publishChanges(ctx, c)
		}
		if !beat.Wait(ctx, watchRetry) {
			return context.Cause(ctx)
		}
	}
}

// publishChanges publishes the changes of the cluster until the watch ends.
func (h *eventHub) publishChanges(ctx context.Context, c Manager) {
	_, changes, stop := c.Watch()
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return
		case batch, ok := <-changes:
			if !ok {
				return
			}
			for i := range batch {
				h.nodes.note(&batch[i])
				if m, ok := eventMessage(&batch[i], time.Now()); ok {
					h.publish(m)
				}
			}
		}
	}
}

// eventMessage converts a change to an event of Docker (swarm-semantics, 10.7). ok is false for clusters and tasks,
// which have no events.
func eventMessage(ev *cluster.Event, now time.Time) (m events.Message, ok bool) {
	o := ev.New
	if o == nil {
		o = ev.Old
	}
	m = events.Message{
		Scope: specs.ScopeSwarm,
		Actor: events.Actor{ID: o.ObjectID(), Attributes: map[string]string{"name": o.ObjectName()}},
	}
	at := o.ObjectMeta().UpdatedAt
	switch ev.Action {
	case cluster.Create:
		m.Action, at = events.ActionCreate, o.ObjectMeta().CreatedAt
	case cluster.Remove:
		m.Action, at = events.ActionRemove, now
	default:
		m.Action = events.ActionUpdate
	}
	m.Time, m.TimeNano = at.Unix(), at.UnixNano()
	switch o := o.(type) {
	case *cluster.Node:
		m.Type = events.NodeEventType
		m.Actor.Attributes["name"] = o.Spec.Name
		if o.Spec.Name == "" {
			m.Actor.Attributes["name"] = o.Description.Hostname
		}
		if old, ok := ev.Old.(*cluster.Node); ok && ev.New != nil {
			if onlyVolumesDiffer(old, o) {
				return m, false
			}
			addNodeChanges(m.Actor.Attributes, old, o)
		}
	case *cluster.Service:
		m.Type = events.ServiceEventType
		if old, ok := ev.Old.(*cluster.Service); ok && ev.New != nil {
			addServiceChanges(m.Actor.Attributes, old, o)
		}
	case *cluster.Network:
		m.Type = events.NetworkEventType
	case *cluster.Secret:
		m.Type = events.SecretEventType
		return versionEvent(ev, m)
	case *cluster.Config:
		m.Type = events.ConfigEventType
		return versionEvent(ev, m)
	case *cluster.Volume:
		m.Type = events.VolumeEventType
		m.Action, ok = transferEvent(ev, m.Actor.Attributes)
		return m, ok
	default:
		return m, false
	}
	return m, true
}

// onlyVolumesDiffer reports whether a node has changed in nothing but its report of volumes, which clients do not see.
func onlyVolumesDiffer(old, new *cluster.Node) bool {
	a, b := *old, *new
	a.Meta = b.Meta
	a.Description, b.Description = cluster.WithVolumes(a.Description, nil), cluster.WithVolumes(b.Description, nil)
	return !slices.Equal(old.Volumes(), new.Volumes()) && reflect.DeepEqual(a, b)
}

// addChange adds the old and new value of an attribute that has changed.
func addChange[T ~string](attributes map[string]string, name string, old, new T) {
	if old != new {
		attributes[name+".old"], attributes[name+".new"] = string(old), string(new)
	}
}

func addNodeChanges(attributes map[string]string, old, new *cluster.Node) {
	addChange(attributes, "availability", old.Spec.Availability, new.Spec.Availability)
	addChange(attributes, "role", old.Role, new.Role)
	addChange(attributes, "state", old.State(), new.State())
}

func addServiceChanges(attributes map[string]string, old, new *cluster.Service) {
	if a, b := old.Spec.TaskTemplate.ContainerSpec, new.Spec.TaskTemplate.ContainerSpec; a != nil && b != nil {
		addChange(attributes, "image", a.Image, b.Image)
	}
	if a, b := old.Spec.Mode.Replicated, new.Spec.Mode.Replicated; a != nil && b != nil && a.Replicas != nil &&
		b.Replicas != nil {
		addChange(attributes, "replicas", strconv.FormatUint(*a.Replicas, 10), strconv.FormatUint(*b.Replicas, 10))
	}
	if last, ok := new.JustScaled(); ok {
		attributes["autoscale.reason"] = last.Reason
	}
	switch a, b := old.UpdateStatus, new.UpdateStatus; {
	case b == nil:
	case a == nil:
		attributes["updatestate.new"] = string(b.State)
	default:
		addChange(attributes, "updatestate", a.State, b.State)
	}
}

// swarmEventTypes are the event types that only the cluster has. The engine has events about networks, too.
var swarmEventTypes = map[string]bool{string(events.NodeEventType): true, string(events.ServiceEventType): true,
	string(events.SecretEventType): true, string(events.ConfigEventType): true}

// nameFilters are the filters whose value must be the beginning of an event's id or name. As in Docker, they apply to
// events of all types.
var nameFilters = []events.Type{
	events.DaemonEventType,
	events.ContainerEventType,
	events.PluginEventType,
	events.VolumeEventType,
	events.NetworkEventType,
	events.NodeEventType,
	events.ServiceEventType,
	events.SecretEventType,
	events.ConfigEventType,
}

// matchesEvent reports whether an event of the cluster passes the filters.
func matchesEvent(args filters.Args, m events.Message) bool {
	if !args.ExactMatch("event", string(m.Action)) ||
		!args.ExactMatch("type", string(m.Type)) ||
		!args.ExactMatch("scope", m.Scope) ||
		!args.MatchKVList("label", m.Actor.Attributes) ||
		!args.ExactMatch("image", m.Actor.ID) {
		return false
	}
	for _, t := range nameFilters {
		if !args.FuzzyMatch(string(t), m.Actor.ID) && !args.FuzzyMatch(string(t), m.Actor.Attributes["name"]) {
			return false
		}
	}
	return true
}
