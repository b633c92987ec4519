package docker_test

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/agent/docker/internal/bridges"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// slowEngine takes a while for the first object that it creates, and finishes it even if the client has given up.
type slowEngine struct {
	*fake.Engine
	takes time.Duration
	// refusal is the response to other requests in the meantime. Without one, they wait.
	refusal error
	done    chan struct{}
}

func (e *slowEngine) slowly(ctx context.Context, create func(context.Context) (string, error)) (string, error) {
	if e.done != nil {
		select {
		case <-e.done:
		default:
			if e.refusal != nil {
				return "", e.refusal
			}
			<-e.done
		}
		return create(ctx)
	}
	var id string
	var err error
	e.done = make(chan struct{})
	time.AfterFunc(e.takes, func() {
		id, err = create(context.WithoutCancel(ctx))
		close(e.done)
	})
	select {
	case <-e.done:
		return id, err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

func (e *slowEngine) CreateNetwork(ctx context.Context, name string, o network.CreateOptions) (string, error) {
	return e.slowly(ctx, func(ctx context.Context) (string, error) { return e.Engine.CreateNetwork(ctx, name, o) })
}

func (e *slowEngine) Create(ctx context.Context, c *engineclient.Container) (string, error) {
	return e.slowly(ctx, func(ctx context.Context) (string, error) { return e.Engine.Create(ctx, c) })
}

func TestSlowNetworkIsCreatedOnce(t *testing.T) {
	for _, e := range []slowEngine{
		{takes: time.Minute},
		{takes: time.Minute, refusal: errors.New("Pool overlaps with other one on this address space")},
		{takes: time.Hour},
	} {
		withBench(t, func(b *bench) {
			e.Engine = b.e
			networks := bridges.NewNetworks(&e, node1)
			want := bridges.Bridge(swarm.Network{ID: "net"}, netip.MustParsePrefix("10.0.1.2/24"))
			want.Name = "app"
			if err := networks.Ensure(b.Context(), want); !errors.Is(err, context.DeadlineExceeded) {
				b.Errorf("the data plane must not wait for the engine, but got %v", err)
			}
			name, err := networks.Make(b.Context(), want)
			if all, _ := networks.List(b.Context()); err != nil || name != "app" || len(all) != 1 {
				b.Errorf("after %s: got %q, %v, with the networks %+v", e.takes, name, err, all)
			}
		})
	}
}

func TestSlowContainerIsCreatedOnce(t *testing.T) {
	withBench(t, func(b *bench) {
		e := &slowEngine{Engine: b.e, takes: time.Hour, refusal: cerrdefs.ErrConflict}
		b.rt.Engine = e
		b.e.SetImage("web:1", fake.Program{})
		c := b.controller(b.task("web:1"))
		for range 2 {
			if err := c.Prepare(b.Context()); !errors.Is(err, context.DeadlineExceeded) {
				b.Errorf("this error would reject the task: %v", err)
			}
		}
		<-e.done
		b.up(c)
	})
}
