package engineapi

import (
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/eventstream"
)

func TestReportedVolumesAreNeitherLabelsNorEvents(t *testing.T) {
	old := &cluster.Node{}
	old.Description = cluster.WithFeatureLevel(old.Description, cluster.CurrentFeatureLevel)
	n := *old
	n.Version.Index++
	n.Description = cluster.WithVolumes(n.Description, []cluster.NodeVolume{{Name: "db", Size: 5}})
	if labels := clientNode(nil, &n).Description.Engine.Labels; len(labels) > 0 {
		t.Errorf("clients see the labels %v", labels)
	}
	ev := &cluster.Event{Action: cluster.Update, Kind: cluster.KindNode, Old: old, New: &n}
	if m, ok := eventstream.MessageFor(ev, time.Now()); ok {
		t.Errorf("a new volume is the event %+v", m)
	}
	n.Description.Hostname = "renamed"
	if _, ok := eventstream.MessageFor(ev, time.Now()); !ok {
		t.Error("a new host name beside a new volume is no event")
	}
}
