package docker_test

import (
	"errors"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/system"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

func TestWhichContainersKeepATaskFromItsVolume(t *testing.T) {
	active := func(id string) swarm.Info { return swarm.Info{LocalNodeState: swarm.LocalNodeStateActive, NodeID: id} }
	for name, c := range map[string]struct {
		node, name, volume string
		exited             bool
		engine             swarm.Info
		left, waits        bool
	}{
		"of an earlier node":         {node: "old", name: "db.1.x", volume: "web-1", left: true, waits: true},
		"with another volume":        {node: "old", name: "db.1.x", volume: "other", left: true},
		"that has ended":             {node: "old", name: "db.1.x", volume: "web-1", exited: true},
		"of this node":               {node: node1, name: "db.1.x", volume: "web-1"},
		"of no task":                 {name: "db.1.x", volume: "web-1"},
		"with labels from its image": {node: "old", name: "mine", volume: "web-1"},
		"of Docker Swarm":            {node: "old", name: "db.1.x", volume: "web-1", engine: active("old")},
		"beside Docker Swarm": {
			node: "old", name: "db.1.x", volume: "web-1", engine: active("swarm"), left: true, waits: true,
		},
		"beside a locked Docker Swarm": {
			node: "old", name: "db.1.x", volume: "web-1", engine: swarm.Info{LocalNodeState: swarm.LocalNodeStateLocked},
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBench(t, func(b *bench) {
				b.e.SetImage("web:1", fake.Program{})
				b.e.SetInfo(func(info *system.Info) { info.Swarm = c.engine })
				old := &engineclient.Container{Name: c.name}
				old.Config.Image = "web:1"
				old.Config.Labels = map[string]string{engineclient.LabelNodeID: c.node, engineclient.LabelTaskName: "db.1.x"}
				old.Host.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: c.volume, Target: "/d"}}
				id, err := b.e.Create(b.Context(), old)
				b.must(errors.Join(err, b.e.Start(b.Context(), id)))
				if c.exited {
					b.e.Kill(id)
				}
				if left, err := docker.Leftovers(b.Context(), b.e, node1); err != nil || (len(left) > 0) != c.left {
					b.Errorf("%d leftovers, %v", len(left), err)
				}
				task := b.task("web:1")
				task.Spec.ContainerSpec.Mounts = []mount.Mount{
					{Type: mount.TypeVolume, Source: "web-{{.Task.Slot}}", Target: "/data"},
				}
				if err := b.controller(task).Prepare(b.Context()); c.waits != errors.Is(err, docker.ErrVolumeInUse) {
					b.Errorf("preparing ends with %v", err)
				}
			})
		})
	}
}
