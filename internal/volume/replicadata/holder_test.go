package replicadata

import (
	"maps"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestHolder(t *testing.T) {
	first := task("1", "a", ended)
	for name, c := range map[string]struct {
		objects objects
		want    string
	}{
		"no task":                    {nil, ""},
		"no replica volumes":         {objects{first, service(undeployed)}, ""},
		"the newest":                 {objects{first, task("2", "a", ended)}, "2"},
		"the newest has no data":     {objects{first, task("2", "a", withoutData)}, "1"},
		"the newest has no node":     {objects{first, task("2", "", starting)}, "1"},
		"the newest waits for it":    {objects{first, task("2", "", starting, label(cluster.LabelVolumeNode, "a"))}, "2"},
		"an older one runs":          {objects{task("1", "a"), task("2", "a", starting)}, "1"},
		"an older one is wanted":     {objects{task("1", "a", starting), task("2", "a", ended)}, "1"},
		"new data that is not ready": {objects{first, task("2", "b", starting, dataID("2"))}, "1"},
		"new data that is ready":     {objects{first, task("2", "b", dataID("2"))}, "2"},
		"the old data is away":       {objects{first, down("a"), task("2", "b", starting, dataID("2"))}, "2"},
	} {
		snap := snapshotOf(c.objects...)
		s, slot := firstSlot(snap)
		for range 2 { // the order of the tasks does not matter
			got := ""
			if holder := Holder(snap, s, slot); holder != nil {
				got = holder.ID
			}
			if got != c.want {
				t.Errorf("%s: the holder is %q, want %q", name, got, c.want)
			}
			slices.Reverse(slot)
		}
	}
}

func TestPassOn(t *testing.T) {
	type labels = map[string]string
	holder, wasSingle := task("1", "a", ended), task("1", "a", ended, label(LabelWasSingle, "true"))
	withSlash := mount.Mount{Type: mount.TypeTmpfs, Target: "/data/"}
	elsewhere := mount.Mount{Type: mount.TypeTmpfs, Target: "/tmp"}
	for name, c := range map[string]struct {
		slot   []*cluster.Task // the holder comes first
		mounts []mount.Mount
		want   labels
	}{
		"a volume of the image":      {[]*cluster.Task{holder}, nil, labels{LabelPaths: "/data"}},
		"an anonymous volume":        {[]*cluster.Task{holder}, []mount.Mount{anonymous}, labels{LabelPaths: "/data"}},
		"another mount elsewhere":    {[]*cluster.Task{holder}, []mount.Mount{elsewhere}, labels{LabelPaths: "/data"}},
		"a named volume":             {[]*cluster.Task{holder}, []mount.Mount{named}, labels{}},
		"another mount with a slash": {[]*cluster.Task{holder}, []mount.Mount{withSlash}, labels{}},
		"a write that came late": {
			[]*cluster.Task{holder, task("0", "a", ended, written)}, nil, labels{LabelPaths: "/data", LabelWritten: "/data"},
		},
		"a write to other data": {
			[]*cluster.Task{holder, task("0", "b", ended, written, dataID("0"))}, nil, labels{LabelPaths: "/data"},
		},
		"a single replica's data": {[]*cluster.Task{wasSingle}, nil, labels{LabelPaths: "/data", LabelWasSingle: "true"}},
		"none of that data":       {[]*cluster.Task{wasSingle}, []mount.Mount{named}, labels{}},
	} {
		next := task("2", "", withoutData, mounts(c.mounts...))
		next.ServiceAnnotations.Name = "shop_renamed"
		PassOn(c.slot[0], next, c.slot)
		if got := Name(next, "/data"); got != data {
			t.Errorf("%s: the volume has the name %s, want %s", name, got, data)
		}
		if delete(next.Labels, LabelOwner); !maps.Equal(next.Labels, c.want) {
			t.Errorf("%s: the labels are %v, want %v", name, next.Labels, c.want)
		}
	}
}

// Task 9 expects a single replica's data, and is assigned to node b.
func TestAssign(t *testing.T) {
	const own = "9"
	onA := task("1", "a", ended)
	unreported := func(edits ...taskEdit) *cluster.Task {
		return task("2", "b", append([]taskEdit{ended, withoutData, dataID("2")}, edits...)...)
	}
	for name, c := range map[string]struct {
		objects  objects
		dataID   string
		inherits bool
	}{
		"the first task":                 {nil, own, false},
		"the holder's node":              {objects{task("1", "b", ended, dataID("1"))}, "1", true},
		"another node":                   {objects{onA}, own, false},
		"the data has moved there":       {objects{onA, movedTo("a", "b")}, "", true},
		"the data was imported there":    {objects{onA, node("b", data)}, "", true},
		"the data has moved away":        {objects{task("1", "b", ended), node("b", data), movedTo("b", "a")}, own, false},
		"data that is not reported yet":  {objects{unreported()}, "2", false},
		"the same, but stale":            {objects{unreported(stale)}, own, false},
		"the same, of a removed replica": {objects{unreported(removed)}, own, false},
		"the same, on another node":      {objects{task("2", "a", ended, withoutData, dataID("2"))}, own, false},
	} {
		snap := snapshotOf(c.objects...)
		s, slot := firstSlot(snap)
		next := task(own, "", label(LabelWasSingle, "true"))
		Assign(snap, s, next, slot, "b")
		if next.DataID != c.dataID || Holds(next) != c.inherits || WasSingle(next) != c.inherits {
			t.Errorf("%s: got the data %q with %v, want %q, and inherited %t", name, next.DataID, next.Labels,
				c.dataID, c.inherits)
		}
	}
}
