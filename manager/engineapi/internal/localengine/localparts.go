package localengine

import (
	"context"
	"encoding/json"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"

	"github.com/miniswarm/miniswarm/internal/admission/specs"
)

// For each network of the cluster that a node uses, the agent creates a network in the node's engine: the local part.
// These labels, which package agent/docker sets, mark the local parts. Clients see the cluster's network in their
// place.
const (
	LabelNetworkID   = "miniswarm.network.id"
	LabelNetworkName = "miniswarm.network.name"
	// labelNodeLocal marks the local part of a network that is not an overlay network.
	labelNodeLocal = "miniswarm.local.node.id"
)

// NetworkIDs has the local parts of the cluster's networks, by their id in the engine. Clients do not know these ids.
type NetworkIDs map[string]network.Inspect

// NetworkIDs asks the engine for its local parts. There are none if the engine does not respond.
func (e *Engine) NetworkIDs(ctx context.Context) NetworkIDs {
	list, _ := e.Networks(ctx, "label", LabelNetworkID)
	ids := NetworkIDs{}
	for _, n := range list {
		ids[n.ID] = n
	}
	return ids
}

// driverOf returns the driver of the cluster's network that a local part belongs to.
func driverOf(part network.Inspect) string {
	if part.Labels[labelNodeLocal] != "" {
		return part.Driver
	}
	return specs.DriverOverlay
}

// networkIDField cannot match inside a JSON string, in which quotes are escaped.
var networkIDField = regexp.MustCompile(`"NetworkID":"\w+"`)

// replaceIn puts the ids of the cluster's networks into the description of a container. All other bytes stay.
func (ids NetworkIDs) replaceIn(container []byte) []byte {
	const prefix = `"NetworkID":`
	return networkIDField.ReplaceAllFunc(container, func(field []byte) []byte {
		part, ok := ids[strings.Trim(string(field[len(prefix):]), `"`)]
		if !ok {
			return field
		}
		id, _ := json.Marshal(part.Labels[LabelNetworkID]) // a string has no errors
		return append([]byte(prefix), id...)
	})
}

// WidenFilter adds the local parts to a filter that names networks of the cluster. It adds their names, because a
// container has no network id before its first start.
func (ids NetworkIDs) WidenFilter(args filters.Args) {
	for _, ref := range args.Get("network") {
		for _, part := range ids {
			if strings.HasPrefix(part.Labels[LabelNetworkID], ref) || part.Labels[LabelNetworkName] == ref {
				args.Add("network", part.Name)
			}
		}
	}
}

// TranslateEvent returns an event of the engine about a local part as an event about the cluster's network. It keeps
// ids up to date: the engine no longer knows a network when it reports the removal.
func (e *Engine) TranslateEvent(ctx context.Context, ids NetworkIDs, line []byte) []byte {
	var ev events.Message
	var fields map[string]json.RawMessage
	if json.Unmarshal(line, &ev) != nil || ev.Type != events.NetworkEventType || json.Unmarshal(line, &fields) != nil {
		return line
	}
	if ev.Action == events.ActionCreate {
		maps.Copy(ids, e.NetworkIDs(ctx))
	}
	part, ok := ids[ev.Actor.ID]
	if !ok || ev.Actor.Attributes == nil {
		return line
	}
	if ev.Action == events.ActionDestroy {
		delete(ids, ev.Actor.ID)
	}
	ev.Actor.ID = part.Labels[LabelNetworkID]
	ev.Actor.Attributes["name"], ev.Actor.Attributes["type"] = part.Labels[LabelNetworkName], driverOf(part)
	fields["Actor"], _ = json.Marshal(ev.Actor) // strings have no errors
	if translated, err := json.Marshal(fields); err == nil {
		return translated
	}
	return line
}

// LocalParts returns the cluster's networks of which this node has a local part, as far as the engine knows them.
func (e *Engine) LocalParts(ctx context.Context) ([]network.Inspect, error) {
	list, err := e.Networks(ctx, "label", LabelNetworkID)
	if err != nil {
		return nil, err
	}
	for i := range list {
		n := &list[i]
		n.Name, n.ID = n.Labels[LabelNetworkName], n.Labels[LabelNetworkID]
		n.Scope, n.Driver, n.Labels = specs.ScopeSwarm, driverOf(*n), map[string]string{}
	}
	return list, nil
}

// Networks returns the engine's networks that pass a filter.
func (e *Engine) Networks(ctx context.Context, key, value string) ([]network.Inspect, error) {
	f, err := filters.ToJSON(filters.NewArgs(filters.Arg(key, value)))
	if err != nil {
		return nil, err
	}
	var list []network.Inspect
	err = e.Get(ctx, "/networks", url.Values{"filters": {f}}, &list)
	return list, err
}

// HasNetwork reports whether the engine has a network of that name that is not part of a cluster network.
func (e *Engine) HasNetwork(ctx context.Context, name string) bool {
	list, err := e.Networks(ctx, "name", "^"+regexp.QuoteMeta(name)+"$")
	return err == nil && slices.ContainsFunc(list,
		func(n network.Inspect) bool { return n.Name == name && n.Labels[LabelNetworkID] == "" })
}

// IsBuiltinNetwork reports whether every engine has a network of this name.
func IsBuiltinNetwork(name string) bool {
	switch name {
	case network.NetworkBridge, network.NetworkHost, network.NetworkNone, network.NetworkDefault:
		return true
	}
	return false
}

// MatchesNetworkID reports whether ref is the id of a cluster network, or at least as much of it as lists show. A
// shorter text may be the name of one of the engine's networks.
func MatchesNetworkID(ref, id string) bool {
	return ref == id || len(ref) >= 12 && strings.HasPrefix(id, ref)
}
