package engineapi

import (
	"fmt"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

func TestOnlyAChangeThatClientsSeeOutdatesTheVersionOfANode(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.control.put(t, append(aCluster(), aManager("node1", "vm1"))...)
	w.watched()
	node := func() *cluster.Node { return w.control.snapshot().Node("node1") }
	addVolume := func(name string) {
		n := *node()
		n.Description = cluster.WithVolumes(n.Description, append(n.Volumes(), cluster.NodeVolume{Name: name}))
		w.control.put(t, &n)
		wait.For(t, "the API has seen the change", func() bool { return w.api.nodeVersions.current(node(), n.Version.Index) })
	}
	update := fmt.Sprintf("/nodes/node1/update?version=%d", node().Version.Index)
	spec := node().Spec
	spec.Labels = map[string]string{"zone": "a"}

	addVolume("a")
	addVolume("b")
	if a := w.do("POST", update, spec); node().Spec.Labels["zone"] != "a" || len(node().Volumes()) != 2 {
		t.Fatalf("the update after two new volumes: %s, %+v", a.body, node())
	}
	const outdated = "rpc error: code = Unknown desc = update out of sequence"
	w.refused("POST", update, spec, 500, outdated)
	addVolume("c")
	w.refused("POST", update, spec, 500, outdated)
}
