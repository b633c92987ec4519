package docker_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// killsForMemory is an engine in whose containers the kernel has killed a process.
type killsForMemory struct{ engineclient.Engine }

func (e killsForMemory) Inspect(ctx context.Context, id string) (container.InspectResponse, error) {
	have, err := e.Engine.Inspect(ctx, id)
	if err == nil {
		have.State.OOMKilled = true
	}
	return have, err
}

func TestKillForMemoryIsNamed(t *testing.T) {
	for limit, want := range map[int64]string{
		200 << 20: "out of memory (limit 200 MiB): task: non-zero exit (137)",
		0:         "out of memory on its node (the service has no limit): task: non-zero exit (137)",
	} {
		withBench(t, func(b *bench) {
			b.rt.Engine = killsForMemory{b.e}
			b.e.SetImage("web:1", fake.Program{Exits: time.Second, ExitCode: 137})
			task := b.task("web:1")
			task.Spec.Resources = &swarm.ResourceRequirements{Limits: &swarm.Limit{MemoryBytes: limit}}
			c := b.controller(task)
			b.up(c)
			err := c.Wait(b.Context())
			if b.wantErr(err, want); !errors.As(err, new(*docker.ExitError)) {
				b.Errorf("%T is no ExitError", err)
			}
			if cause := docker.CauseOf(err); (cause == cluster.CauseNodeMemory) != (limit == 0) {
				b.Errorf("with a limit of %d, the cause is %q", limit, cause)
			}
		})
	}
}
