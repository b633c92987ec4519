package engineapi

import (
	"github.com/docker/docker/api/types/events"

	"github.com/miniswarm/miniswarm/cluster"
)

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
