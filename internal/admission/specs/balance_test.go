package specs

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestBalanceWarnings(t *testing.T) {
	for _, c := range []struct {
		balance string
		level   cluster.FeatureLevel
		mode    swarm.ResolutionMode
		want    string
	}{
		{"source", cluster.CurrentFeatureLevel, swarm.ResolutionModeVIP, ""},
		{" Source", cluster.BaseFeatureLevel, swarm.ResolutionModeVIP, "a newer miniswarm on vm1"},
		{"source", cluster.CurrentFeatureLevel, swarm.ResolutionModeDNSRR, "no effect"},
		{"round-robin", cluster.BaseFeatureLevel, swarm.ResolutionModeDNSRR, ""},
	} {
		n, state := &cluster.Node{}, cluster.NewState()
		n.ID, n.Description = "n", cluster.WithFeatureLevel(swarm.NodeDescription{Hostname: "vm1"}, c.level)
		if _, err := state.Apply(&cluster.Txn{Changes: []cluster.Change{cluster.CreateOf(n)}}, 1); err != nil {
			t.Fatal(err)
		}
		spec := swarm.ServiceSpec{EndpointSpec: &swarm.EndpointSpec{Mode: c.mode}}
		spec.Labels = map[string]string{cluster.LabelBalance: c.balance}
		got := strings.Join(BalanceWarnings(state.Snapshot(), spec), "\n")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: got %q", c, got)
		}
		notes := strings.Join(BalanceNotes(state.Snapshot(), spec), "\n")
		if !strings.Contains(notes, c.want) || (notes == "") != (c.balance == "round-robin") {
			t.Errorf("%+v: a dry run says %q", c, notes)
		}
	}
}
