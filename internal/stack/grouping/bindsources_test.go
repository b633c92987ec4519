package grouping

import (
	"fmt"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/stacklabel"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

func (w *world) reportMissing(node string, paths ...string) {
	n := w.node(node)
	description := bindsource.With(n.Description, bindsource.Report(paths...))
	w.must(w.Commit(cluster.PatchNode(n.ID, cluster.NodePatch{Description: &description})))
}

func TestReplicasAvoidNodesWithoutTheirPaths(t *testing.T) {
	w := newWorld(t)
	w.reportMissing("node1", "/a", "/none")
	w.reportMissing("node2", "/none")
	w.reportMissing("node3", "/none")
	w.write(parse("web dir=/a/ replicas=4"))
	w.write(parse("each dir=/a global"))
	w.write(parse("none dir=/none replicas=3"))
	w.write(parse("docker dir=/a replicas=3 " + stacklabel.Key + "=other"))
	w.expect("docker:123 each:123 none:123 web:2233")
	if pinned := volumeplace.PinnedTo(w.Snapshot(), w.node("node2").ID); len(pinned) > 0 {
		t.Error(pinned)
	}
	w.Fail(w.node("node3"))
	w.run(5 * time.Minute)
	w.says(fmt.Sprint(volumeplace.PinnedTo(w.Snapshot(), w.node("node2").ID)), "web can run only on node2")
}

func TestGroupWaitsForThePathOfAMember(t *testing.T) {
	w := newWorld(t)
	w.reportMissing("node1", "/a")
	w.reportMissing("node2", "/a")
	for _, text := range []string{"web dir=/a", "app"} {
		w.write(WithLabel(parse(text), `{"Name":"g"}`))
	}
	w.expect("app:3 web:3")
	w.setAvailability("node3", "drain")
	w.expect("app:- web:-")
	w.reportMissing("node2")
	w.expect("app:2 web:2")
}
