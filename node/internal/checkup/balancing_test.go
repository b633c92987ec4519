package checkup

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestBalancingNamesAServiceThatItDoesNotAffect(t *testing.T) {
	sticky, plain := &cluster.Service{}, &cluster.Service{}
	sticky.ID, sticky.Spec.Name, sticky.Spec.Labels = "s1", "web", map[string]string{cluster.LabelBalance: "source"}
	sticky.Spec.EndpointSpec = &swarm.EndpointSpec{Mode: swarm.ResolutionModeDNSRR}
	plain.ID, plain.Spec.Name = "s2", "api"
	state := cluster.NewState()
	if _, err := state.Apply(&cluster.Txn{Changes: []cluster.Change{
		cluster.CreateOf(sticky), cluster.CreateOf(plain),
	}}, 1); err != nil {
		t.Fatal(err)
	}
	found := Balancing(state.Snapshot())
	if len(found) != 1 || !strings.HasPrefix(found[0].Says, "web: ") || !strings.Contains(found[0].Says, "no effect") {
		t.Errorf("got %+v", found)
	}
}
