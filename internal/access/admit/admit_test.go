package admit

import (
	"testing"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/cluster"
)

const lockedByHostPath = "Mounts[0].Source: the service has that now"

func TestOneOffTasks(t *testing.T) {
	writes{
		"of the stack":        {objects{web()}, oneOff(web()), allowed},
		"of another stack":    {objects{blog()}, oneOff(blog()), stackField},
		"of a locked service": {objects{web(hostPath)}, oneOff(web()), lockedByHostPath},
		"above the limit":     {objects{web(replicas(10))}, oneOff(web()), "Mode"},
		"a replica":           {objects{web()}, taskOf(web(), 1), "OneOff"},
	}.check(t)
}

func TestEnter(t *testing.T) {
	for name, c := range map[string]struct {
		stored  objects
		task    *cluster.Task
		verdict string
	}{
		"a replica":                     {objects{web()}, taskOf(web(), 1), allowed},
		"a one-off task":                {objects{web()}, oneOff(web()), allowed},
		"its service is gone":           {nil, taskOf(web(), 1), stackField},
		"another stack":                 {objects{blog()}, taskOf(blog(), 1), stackField},
		"it started in another stack":   {objects{web()}, taskOf(web(inStack("blog")), 1), stackField},
		"a locked service":              {objects{web(hostPath)}, taskOf(web(), 1), lockedByHostPath},
		"it started with a locked spec": {objects{web()}, taskOf(web(hostPath), 1), lockedByHostPath},
	} {
		expect(t, name, Enter(snapshotOf(c.stored...), key, c.task), c.verdict)
	}
}

func TestExec(t *testing.T) {
	expect(t, "as root", Exec(key, container.ExecOptions{User: "root"}), allowed)
	expect(t, "privileged", Exec(key, container.ExecOptions{Privileged: true}), "Privileged")
}
