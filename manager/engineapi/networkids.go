package engineapi

import (
	"context"
	"encoding/json"
	"maps"
	"regexp"
	"strings"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"

	"github.com/miniswarm/miniswarm/internal/admission/specs"
)

// networkIDs has the local parts of the cluster's networks, by their id in the engine. Clients do not know these ids.
type networkIDs map[string]network.Inspect

// networkIDs asks the engine for its local parts. There are none if the engine does not answer.
func (s *Server) networkIDs(ctx context.Context) networkIDs {
	var list []network.Inspect
	_ = s.engineNetworks(ctx, "label", labelNetworkID, &list)
	ids := networkIDs{}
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
func (ids networkIDs) replaceIn(container []byte) []byte {
	const prefix = `"NetworkID":`
	return networkIDField.ReplaceAllFunc(container, func(field []byte) []byte {
		part, ok := ids[strings.Trim(string(field[len(prefix):]), `"`)]
		if !ok {
			return field
		}
		id, _ := json.Marshal(part.Labels[labelNetworkID]) // a string has no errors
		return append([]byte(prefix), id...)
	})
}

// widenFilter adds the local parts to a filter that names networks of the cluster. It adds their names, because a
// container has no network id before its first start.
func (ids networkIDs) widenFilter(args filters.Args) {
	for _, ref := range args.Get("network") {
		for _, part := range ids {
			if strings.HasPrefix(part.Labels[labelNetworkID], ref) || part.Labels[labelNetworkName] == ref {
				args.Add("network", part.Name)
			}
		}
	}
}

// translateEvent returns an event of the engine about a local part as an event about the cluster's network. It keeps
// ids up to date: the engine no longer knows a network when it reports the removal.
func (s *Server) translateEvent(ctx context.Context, ids networkIDs, line []byte) []byte {
	var ev events.Message
	var fields jsonObject
	if json.Unmarshal(line, &ev) != nil || ev.Type != events.NetworkEventType || json.Unmarshal(line, &fields) != nil {
		return line
	}
	if ev.Action == events.ActionCreate {
		maps.Copy(ids, s.networkIDs(ctx))
	}
	part, ok := ids[ev.Actor.ID]
	if !ok || ev.Actor.Attributes == nil {
		return line
	}
	if ev.Action == events.ActionDestroy {
		delete(ids, ev.Actor.ID)
	}
	ev.Actor.ID = part.Labels[labelNetworkID]
	ev.Actor.Attributes["name"], ev.Actor.Attributes["type"] = part.Labels[labelNetworkName], driverOf(part)
	fields.set("Actor", ev.Actor)
	if translated, err := json.Marshal(fields); err == nil {
		return translated
	}
	return line
}
