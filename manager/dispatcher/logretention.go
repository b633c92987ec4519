package dispatcher

import (
	"maps"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// sentLogRetention is what a node was told about log retention, by which it keeps the logs of removed tasks: the limits
// of age and size, and which of its services still exist. Only the goroutine that writes to the node's session uses it.
type sentLogRetention struct {
	services map[string]bool // ids of the services whose logs the node may have
	setting  string
	sent     bool
}

func newSentLogRetention(services []string) *sentLogRetention {
	k := &sentLogRetention{services: map[string]bool{}}
	for _, id := range services {
		k.services[id] = true
	}
	return k
}

// difference returns the message that must precede the assignments a, or nil. k and a may be nil.
func (k *sentLogRetention) difference(snap *cluster.Snapshot, a *protocol.Assignments) *protocol.LogKeeping {
	if k == nil {
		return nil
	}
	var labels map[string]string
	if c := snap.Cluster(); c != nil {
		labels = c.Spec.Labels
	}
	changed := !k.sent || k.setting != labels[settings.KeepLogs.Label]
	if a != nil {
		for _, t := range a.Tasks {
			if id := t.Owner(); !k.services[id] && snap.Service(id) != nil {
				k.services[id], changed = true, true
			}
		}
	}
	for id := range k.services {
		if snap.Service(id) == nil {
			delete(k.services, id)
			changed = true
		}
	}
	if !changed {
		return nil
	}
	k.sent, k.setting = true, labels[settings.KeepLogs.Label]
	limits := settings.LogLimitsOf(labels)
	return &protocol.LogKeeping{Age: limits.Age, Size: limits.Size, Services: slices.Sorted(maps.Keys(k.services))}
}
