package admit

import (
	"fmt"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

func TestAStackHasALimitedNumberOfObjects(t *testing.T) {
	full := func(stack string) (all objects) {
		for i := range maxObjects {
			all = append(all, secret(fmt.Sprint(stack, "_", i)))
		}
		return all
	}
	writes{
		"the last":              {full("shop")[1:], secret("shop_new"), allowed},
		"one more":              {full("shop"), secret("shop_new"), "Name: secrets already"},
		"another stack is full": {full("blog"), secret("shop_new"), allowed},
	}.check(t)
}

func TestReplicaLimit(t *testing.T) {
	all := web(replicas(key.MaxReplicas))
	finished := with(oneOff(db()), func(t *cluster.Task) { t.Status.State = swarm.TaskStateComplete })
	rollsBack := func(s *cluster.Service) {
		s.Spec.UpdateConfig = &swarm.UpdateConfig{FailureAction: swarm.UpdateFailureActionRollback}
	}
	writes{
		"at the limit":                {nil, all, allowed},
		"with another service":        {objects{db()}, all, "Mode"},
		"with a one-off task":         {objects{oneOff(db())}, all, "Mode"},
		"that has finished":           {objects{finished}, all, allowed},
		"with another stack's":        {objects{blog(), oneOff(blog())}, all, allowed},
		"an administrator has raised": {objects{web(replicas(20))}, web(replicas(19)), allowed},
		"a service was larger":        {objects{db(replicas(0), previously(db()))}, all, allowed},
		"and may roll back":           {objects{db(replicas(0), previously(db()), rollsBack)}, all, "Mode"},
		"nothing to roll back to":     {objects{db(replicas(0), rollsBack)}, all, allowed},
	}.check(t)
}

func TestAStackReservesAtMostHalfOfTheCluster(t *testing.T) {
	reserving := func(r swarm.Resources) *cluster.Service {
		return web(replicas(2), func(s *cluster.Service) {
			s.Spec.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: &r}
		})
	}
	const field = "TaskTemplate.Resources.Reservations."
	writes{
		"half":        {nil, reserving(swarm.Resources{NanoCPUs: 50, MemoryBytes: 50}), allowed},
		"more CPUs":   {nil, reserving(swarm.Resources{NanoCPUs: 51}), field + "NanoCPUs"},
		"more memory": {nil, reserving(swarm.Resources{MemoryBytes: 51}), field + "MemoryBytes"},
	}.check(t)
}

func TestAKeyCannotChooseTheManagers(t *testing.T) {
	const refused = "TaskTemplate.Placement.Constraints"
	constraint := func(node string) edit {
		return func(s *cluster.Service) {
			s.Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.id==" + node}}
		}
	}
	for way, on := range map[string]func(node string) edit{
		"a constraint": constraint,
		"sharers":      func(node string) edit { return label(volumeplace.LabelSharers, `[["node.id==`+node+`"]]`) },
		"a group": func(node string) edit {
			return label(cluster.LabelPlacementGroup, `{"Name": "g", "Node": "`+node+`"}`)
		},
	} {
		t.Run(way, writes{
			"the manager":          {nil, web(on("m")), refused},
			"the worker":           {nil, web(on("w")), allowed},
			"no node":              {nil, web(on("x")), allowed},
			"there is no worker":   {objects{manager("w")}, web(on("m")), allowed},
			"the stack has had it": {objects{released(db(on("m")))}, web(on("m")), allowed},
		}.check)
	}
	anywhere := web(func(s *cluster.Service) { s.Spec.TaskTemplate.Placement = &swarm.Placement{} })
	writes{"all nodes": {nil, anywhere, allowed}}.check(t)
}
