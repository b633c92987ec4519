package replicadata

import (
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestWhatANodeIsToldAboutItsTask(t *testing.T) {
	otherService := func(t *cluster.Task) { t.ServiceID = "web" }
	for name, c := range map[string]struct {
		objects objects
		start   string
		isAlone bool
	}{
		"the first task":                {nil, Fresh, true},
		"a predecessor":                 {objects{task("1", "a", ended)}, Inherit, true},
		"a predecessor on another node": {objects{task("1", "b", ended)}, Fresh, true},
		"a stale predecessor":           {objects{task("1", "a", ended, stale)}, Fresh, true},
		"no replica volumes":            {objects{service(undeployed), task("1", "a", ended)}, "", false},
		"several replicas":              {objects{service(replicas(2))}, Fresh, false},
		"another slot still runs":       {objects{task("1", "a", inSlot(2))}, Fresh, false},
		"another slot has ended":        {objects{task("1", "a", inSlot(2), ended)}, Fresh, true},
		"global":                        {objects{service(global), task("1", "a", inSlot(0), ended)}, Inherit, true},
		"global beside another service": {objects{service(global), task("1", "a", otherService)}, Fresh, true},
	} {
		stored := task("2", "a")
		got := ForNode(snapshotOf(append(c.objects, stored)...), stored)
		if got.Labels[LabelStart] != c.start || IsAssignedAlone(got) != c.isAlone {
			t.Errorf("%s: the labels are %v, want the start %q and alone %t", name, got.Labels, c.start, c.isAlone)
		}
		if stored.Labels[LabelStart] != "" {
			t.Errorf("%s: the stored task has changed", name)
		}
	}
}
