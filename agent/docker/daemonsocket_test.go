package docker_test

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/agent/docker/fake"
)

// The fake engine's containers have no mount namespace that could be entered, as where that is not allowed.
func TestContainerIsRestartedIfItsSocketCannotBeRenewed(t *testing.T) {
	for _, c := range []struct {
		name      string
		socketAge time.Duration // relative to the container's start
		job       bool
		starts    int
	}{
		{"the socket is older than the container", -time.Second, false, 1},
		{"the socket was replaced", time.Second, false, 2},
		{"a job is left alone", time.Second, true, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Chdir(t.TempDir()) // the absolute path may be too long for a socket
			l, err := net.Listen("unix", "m.sock")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			withBench(t, func(b *bench) {
				socket, err := filepath.Abs("m.sock")
				b.must(err)
				b.rt.Socket = &docker.DaemonSocket{Path: socket}
				b.rt.Node = func() docker.Node { return docker.Node{ID: node1, Socket: socket} }
				b.e.SetImage("tool:1", fake.Program{})
				task := b.task("tool:1")
				const source = "/var/run/docker.sock"
				task.Spec.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: source, Target: source}}
				if c.job {
					task.JobIteration = &swarm.Version{}
				}
				ctl := b.controller(task)
				b.up(ctl)
				if got := task.Spec.ContainerSpec.Mounts[0].Source; got != source {
					b.Errorf("the task's own spec was changed to %s", got)
				}
				b.must(os.Chtimes(socket, time.Time{}, time.Now().Add(c.socketAge)))
				time.Sleep(time.Minute)
				for range 2 {
					ctx, cancel := context.WithTimeout(b.Context(), time.Hour)
					b.wantErr(ctl.Wait(ctx), context.DeadlineExceeded.Error()) // the task has not ended
					cancel()
				}
				if st, _ := ctl.Status(); b.e.Starts(st.ContainerID) != c.starts {
					b.Errorf("started %d times, want %d", b.e.Starts(st.ContainerID), c.starts)
				}
				b.must(ctl.Remove(b.Context()))
			})
		})
	}
}

func TestDiscoveryNeverGetsAnotherSocket(t *testing.T) {
	withBench(t, func(b *bench) {
		b.rt.Node = func() docker.Node { return docker.Node{ID: node1, Socket: "/run/miniswarm.sock"} }
		b.e.SetImage("tool:1", fake.Program{})
		task := b.task("tool:1")
		const source = "/var/run/docker.sock"
		task.Spec.ContainerSpec.Labels = map[string]string{"miniswarm.socket": "discover"}
		task.Spec.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: source, Target: source}}
		b.wantErr(b.controller(task).Prepare(b.Context()), "miniswarm.socket=discover needs a Docker Engine on the "+
			"daemon's machine; start the daemon with a unix socket as --engine, or run the service on another node")
	})
}
