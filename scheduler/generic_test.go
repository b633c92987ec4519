package scheduler

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestCountReservesDeclaredGPUs(t *testing.T) {
	const current = cluster.CurrentFeatureLevel
	for name, c := range map[string]struct {
		kind, gpus string
		level      cluster.FeatureLevel
		explicit   int64
		want       string // what each of up to four replicas reserves
	}{
		"one each":          {"NVIDIA-GPU", "1", current, 0, "(a)(b)(c)"},
		"two each":          {"gpu", "2", current, 0, "(ab)"},
		"too many":          {"gpu", "4", current, 0, ""},
		"asked for twice":   {"gpu", "1", current, 1, "(a)(b)(c)"},
		"all":               {"gpu", "all", current, 0, "()()()()"},
		"no declared GPUs":  {"ssd", "1", current, 0, "()()()()"},
		"a node with 0.10":  {"gpu", "1", 9, 0, "(abc)"},
		"0.10, a long form": {"gpu", `requests={"Runtime":"nvidia"}`, 9, 0, ""},
	} {
		n := &cluster.Node{}
		n.ID, n.Status.State, n.Spec.Labels = "vm1", swarm.NodeStateReady, map[string]string{cluster.LabelAllow: "gpus"}
		n.Description = cluster.WithFeatureLevel(n.Description, c.level)
		for _, id := range []string{"a", "b", "c"} {
			n.Description.Resources.GenericResources = append(n.Description.Resources.GenericResources,
				swarm.GenericResource{NamedResourceSpec: &swarm.NamedGenericResource{Kind: c.kind, Value: id}})
		}
		task := &cluster.Task{}
		task.ServiceID = "model"
		task.Spec.ContainerSpec = &swarm.ContainerSpec{Labels: map[string]string{cluster.LabelGPUs: c.gpus}}
		if c.explicit > 0 {
			task.Spec.Resources = &swarm.ResourceRequirements{Reservations: &swarm.Resources{
				GenericResources: []swarm.GenericResource{
					{DiscreteResourceSpec: &swarm.DiscreteGenericResource{Kind: c.kind, Value: c.explicit}}}}}
		}
		accounts := New()
		accounts.SetNode(n)
		var got strings.Builder
		for _, p := range accounts.Place(Group{Task: task, N: 4}, time.Unix(0, 0)).Placements {
			_, ids := cluster.DeclaredGPUs(p.GenericResources)
			got.WriteString("(" + strings.Join(ids, "") + ")")
		}
		if got.String() != c.want {
			t.Errorf("%s: got %q, want %q", name, got.String(), c.want)
		}
	}
}
