package eventstream

import (
	"net/http"
	"slices"
	"time"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	timetypes "github.com/docker/docker/api/types/time"

	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// eventRequest has the query parameters of /events.
type eventRequest struct {
	args         filters.Args
	since, until time.Time // zero: not given
}

func readEventRequest(r *http.Request) (eventRequest, error) {
	var req eventRequest
	q := r.URL.Query()
	for name, at := range map[string]*time.Time{"since": &req.since, "until": &req.until} {
		sec, nano, err := timetypes.ParseTimestamps(q.Get(name), -1)
		if err != nil {
			return req, apierror.BadRequest("invalid value for %s: %q is not a Unix timestamp", name, q.Get(name))
		}
		if sec != -1 {
			*at = time.Unix(sec, nano)
		}
	}
	if !req.until.IsZero() && req.until.Before(req.since) {
		return req, apierror.BadRequest("`since` time (%s) cannot be after `until` time (%s)",
			q.Get("since"), q.Get("until"))
	}
	var err error
	if req.args, err = filters.FromJSON(q.Get("filters")); err != nil {
		return req, apierror.BadRequest("%v", err)
	}
	return req, nil
}

// swarmOnly reports whether only the cluster can have such events. The engine is then not asked.
func (q *eventRequest) swarmOnly() bool {
	types, scopes := q.args.Get("type"), q.args.Get("scope")
	return len(types) > 0 && !slices.ContainsFunc(types, func(t string) bool { return !swarmEventTypes[t] }) ||
		len(scopes) > 0 && !slices.ContainsFunc(scopes, func(s string) bool { return s != specs.ScopeSwarm })
}

// matches reports whether the request asks for an event of the cluster.
func (q *eventRequest) matches(m events.Message) bool {
	at := time.Unix(0, m.TimeNano)
	return !at.Before(q.since) && (q.until.IsZero() || !at.After(q.until)) && matchesEvent(q.args, m)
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
