package dryrun

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
)

func TestMembersAreShownInOrder(t *testing.T) {
	w := newDataWorld(t)
	deploy := func(image string) string {
		var req Request
		for _, name := range []string{"m1", "m2", "m3"} {
			s := Service{Spec: withData(named(name))}
			c := s.Spec.TaskTemplate.ContainerSpec
			s.Spec.Labels, c.Image, c.Mounts[0].Source = map[string]string{cluster.LabelStack: "app"}, image, name
			if old := w.Snapshot().ServiceNamed(name); old != nil {
				s.ID = old.ID
			}
			w.must(specs.Normalize(&s.Spec, specs.MaxAPIVersion))
			req.Services = append(req.Services, s)
		}
		sim := In(w.World)
		w.must(sim.Apply(&req))
		return sim.Run(func() bool { return true }).Text
	}
	if text := deploy("db:1"); strings.Contains(text, "one at a time") {
		t.Error(text)
	}
	if text := deploy("db:2"); !strings.Contains(text, "one at a time: m1, then m2, then m3.") {
		t.Error(text)
	}
}

func TestActivationNamesOnlyAMemberBesideItsPeer(t *testing.T) {
	for there, want := range map[string]string{
		"node3": "note: m2 stays on node3, and fails together with m3",
		"node1": "",
	} {
		w := newDataWorld(t)
		for name, node := range map[string]string{"m2": there, "m3": "node3"} {
			w.deploy(named(name), constrain("node.hostname=="+node), func(s *swarm.ServiceSpec) {
				s.Labels, s.TaskTemplate.ContainerSpec.Mounts[0].Source = map[string]string{cluster.LabelStore: "m"}, name
			})
		}
		old := cluster.OutdatedVolume{Node: w.node("node2").ID, MovedTo: w.node(there).ID}
		w.must(w.Commit(cluster.CreateOf(&cluster.Volume{Name: "m2", Outdated: []cluster.OutdatedVolume{old}})))
		w.changeNode2(func(s *swarm.NodeSpec) { s.Availability = swarm.NodeAvailabilityDrain })
		activate := func(s *swarm.NodeSpec) { s.Availability = swarm.NodeAvailabilityActive }
		text := w.changeNode2(activate)
		advises := strings.Contains(text, "run 'miniswarm volume move m2 node2'")
		if !strings.Contains(text, want) || advises != (want != "") || strings.Contains(text, "Warning") {
			t.Errorf("with m2 on %s:\n%s", there, text)
		}
		if again := w.changeNode2(activate); strings.Contains(again, "note:") {
			t.Errorf("for a node that is active:\n%s", again)
		}
	}
}
