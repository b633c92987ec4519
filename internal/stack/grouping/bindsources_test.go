package grouping

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

func (w *world) reportMissing(node string, paths ...string) {
	n := w.node(node)
	states := map[string]bindsource.State{"/a": bindsource.Present}
	for _, path := range paths {
		states[path] = bindsource.Missing
	}
	description := bindsource.With(n.Description, bindsource.Report(states))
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
	w.write(parse("docker dir=/a replicas=3 " + cluster.LabelStack + "=other"))
	w.expect("docker:123 each:123 none:123 web:2233")
	w.says(w.drainWarnings("node2"), "")
	w.Fail(w.node("node3"))
	w.run(5 * time.Minute)
	w.says(w.drainWarnings("node2"), "web can run only on node2")
}

func TestGroupFollowsThePathOfAMember(t *testing.T) {
	w := newWorld(t)
	w.reportMissing("node1", "/a")
	w.reportMissing("node2", "/a")
	w.reportMissing("node3")
	for _, text := range []string{"web dir=/a", "app"} {
		w.write(WithLabel(parse(text), `{"Name":"g"}`))
	}
	w.expect("app:3 web:3")
	w.setAvailability("node3", "drain")
	w.expect("app:1 web:-")
	w.reportMissing("node2")
	w.expect("app:2 web:2")
}

func (w *world) drainWarnings(node string) string {
	drained := &swarm.NodeSpec{Availability: swarm.NodeAvailabilityDrain}
	return strings.Join(volumeplace.NodeWarnings(w.Snapshot(), w.node(node), drained), "\n")
}

func (w *world) taskErrors() (text string) {
	for t := range w.Snapshot().Tasks() {
		text += t.Status.Err
	}
	return text
}

func TestRunningGroupGetsAPathThatItsNodeLacks(t *testing.T) {
	for _, c := range []struct{ name, before, after, why string }{
		{"new member", "app", "app:3 web:3", ""},
		{"new mount", "app,web", "app:3 web:3", ""},
		{"volume", "app volume=data", "app:1 web:-", "the node lacks /a"},
		{"replica data", "app", "app:1 web:-", "the node lacks /a"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t)
			w.reportMissing("node1", "/a")
			w.setAvailability("node2", "drain")
			w.setAvailability("node3", "drain")
			for text := range strings.SplitSeq(c.before, ",") {
				w.write(WithLabel(parse(text), `{"Name":"g"}`))
			}
			w.run(time.Minute)
			if c.name == "replica data" {
				w.giveReplicaData("app")
			}
			w.setAvailability("node3", "active")
			w.write(WithLabel(parse("web dir=/a"), `{"Name":"g"}`))
			w.expect(c.after)
			if c.why != "" {
				w.says(w.taskErrors(), c.why)
				w.reportMissing("node1")
				w.expect("app:1 web:1")
			}
		})
	}
}

func TestNodeWithoutAReportIsNotSaidToHaveAPath(t *testing.T) {
	for silent, holder := range map[string]string{"node1": "node2", "node2": "node1"} {
		w := newWorld(t)
		w.reportMissing(holder)
		w.reportMissing("node3", "/a")
		w.write(parse("web dir=/a replicas=2"))
		w.expect("web:12")
		w.says(w.drainWarnings(holder), "no other available node is known to have it")
		w.setAvailability(silent, "drain")
		if refusals := volumeplace.PinnedTo(w.Snapshot(), w.node(holder).ID); len(refusals) > 0 {
			t.Error(refusals)
		}
		w.setAvailability(holder, "drain")
		w.expect("web:--")
		w.says(w.taskErrors(), "waits for node "+holder+", which has its path /a")
	}
}

// reportNFS gives the external volume nfs only to some nodes. Nodes do not list such a volume with their local ones.
func (w *world) reportNFS(holders string) {
	for n := range w.Snapshot().Nodes() {
		state := bindsource.Missing
		if strings.Contains(holders, n.Description.Hostname) {
			state = bindsource.Present
		}
		description := bindsource.With(n.Description, bindsource.Report(map[string]bindsource.State{"nfs": state}))
		w.must(w.Commit(cluster.PatchNode(n.ID, cluster.NodePatch{Description: &description})))
	}
}

func TestReplicasAvoidNodesWithoutTheirExternalVolume(t *testing.T) {
	w := newWorld(t)
	w.reportNFS("node2 node3")
	w.write(parse("web external=nfs replicas=4 miniswarm.stay-with-volumes=false"))
	w.expect("web:2233")
	w.Fail(w.node("node3"))
	w.run(5 * time.Minute)
	w.setAvailability("node2", "drain")
	w.run(time.Minute)
	if w.says(w.taskErrors(), "which has its volume nfs"); strings.Contains(w.layout(), "1") {
		t.Errorf("the replicas are at %s", w.layout())
	}

	w = newWorld(t)
	w.reportNFS("node2")
	w.write(parse("docker external=nfs replicas=3 " + cluster.LabelStack + "=other"))
	w.expect("docker:123")
}

func TestReplicaLeavesANodeWithoutItsExternalVolumeUnlessItHasDataThere(t *testing.T) {
	for mounts, leaves := range map[string]bool{
		"external=nfs": true, "external=nfs volume=data": false, "external=nfs volume={{.Node.ID}}": false,
	} {
		w := newWorld(t)
		w.write(parse("web " + mounts))
		w.reportNFS("node2")
		snap, home := w.Snapshot(), volumeplace.Destination{Node: w.node("node1").ID, Volume: "nfs"}
		s := snap.ServiceNamed("web")
		if got := home.WithSources(snap, s, volumeplace.Sample(s, 1)); got.Avoids(home.Node) != leaves {
			t.Errorf("%s: the destination is %+v", mounts, got)
		}
	}
}

func TestScalingSharesAnExternalVolumeThatOtherNodesLack(t *testing.T) {
	for holders, splits := range map[string]bool{"node2": false, "node2 node3": true} {
		w := newWorld(t)
		w.reportNFS("node2")
		w.write(parse("web external=nfs replicas=1"))
		w.expect("web:2")
		w.reportNFS(holders)
		old := w.Snapshot().ServiceNamed("web")
		scaled := *old
		scaled.Spec = parse("web external=nfs replicas=3")
		if why := volumeplace.Split(w.Snapshot(), old, &scaled, nil); (why != "") != splits {
			t.Errorf("with the volume on %s: %q", holders, why)
		}
		if !splits {
			w.write(scaled.Spec)
			w.expect("web:222")
		}
	}
}
