package eventstream

import (
	"reflect"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/events"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
)

// MessageFor converts a change to an event of Docker (swarm-semantics, 10.7). ok is false for clusters and tasks,
// which have no events.
func MessageFor(ev *cluster.Event, now time.Time) (m events.Message, ok bool) {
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
			if onlyReportsDiffer(old, o) {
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

// onlyReportsDiffer reports whether a node has changed only in its volumes or bind sources, which clients do not see.
func onlyReportsDiffer(old, new *cluster.Node) bool {
	a, b := *old, *new
	a.Meta = b.Meta
	a.Description, b.Description = bindsource.With(a.Description, ""), bindsource.With(b.Description, "")
	a.Description, b.Description = cluster.WithVolumes(a.Description, nil), cluster.WithVolumes(b.Description, nil)
	return !reflect.DeepEqual(old.Description, new.Description) && reflect.DeepEqual(a, b)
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
	switch a, b := specs.ShownUpdateStatus(old), specs.ShownUpdateStatus(new); {
	case b == nil:
	case a == nil:
		attributes["updatestate.new"] = string(b.State)
	default:
		addChange(attributes, "updatestate", a.State, b.State)
	}
}

// versionEvent makes the events of secrets and configs agree with their lists, which have only current versions.
func versionEvent(ev *cluster.Event, m events.Message) (_ events.Message, ok bool) {
	was, is := ev.Old != nil && ev.Old.ObjectName() != "", ev.New != nil && ev.New.ObjectName() != ""
	switch {
	case was && !is:
		m.Action, m.Actor.Attributes["name"] = events.ActionRemove, ev.Old.ObjectName()
	case is && !was:
		m.Action = events.ActionCreate
	}
	return m, was || is
}

// transferEvent returns the action and the attributes of a change that begins, advances or ends a volume's transfer.
// ok is false for other changes.
func transferEvent(ev *cluster.Event, attributes map[string]string) (action events.Action, ok bool) {
	v, _ := ev.New.(*cluster.Volume)
	if v == nil {
		return "", false
	}
	var before *cluster.VolumeTransfer
	if old, _ := ev.Old.(*cluster.Volume); old != nil {
		before = old.Transfer
	}
	t := v.Transfer
	switch {
	case t != nil && (before == nil || before.ID != t.ID || before.Step != t.Step):
		attributes["step"] = string(t.Step)
	case t == nil && before != nil && len(v.Ended) > 0:
		t, attributes["step"] = &v.Ended[len(v.Ended)-1], "done"
		if t.Error != "" {
			attributes["step"], attributes["error"] = "failed", t.Error
		}
	default:
		return "", false
	}
	attributes["name"], attributes["from"], attributes["to"] = v.Name, t.From, t.To
	return events.Action(t.Kind), true
}
