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
		mode    swarm.ResolutionMode
		want    string
	}{
		{"source", swarm.ResolutionModeVIP, ""},
		{" Source", swarm.ResolutionModeVIP, ""},
		{"source", swarm.ResolutionModeDNSRR, "no effect"},
		{"round-robin", swarm.ResolutionModeDNSRR, ""},
	} {
		state := cluster.NewState()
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
