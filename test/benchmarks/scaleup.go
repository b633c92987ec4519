package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// method is one way to start eight more containers; undo removes them.
type method struct {
	name     string
	do, undo func(ctx context.Context) error
}

// scaledService is a service that is scaled from 4 to 12.
type scaledService struct {
	on         *system
	name, what string
	// byTag leaves out the image's digest, so that each node asks the registry.
	byTag    bool
	port     uint32
	networks []string
}

// measureScaling compares scaling from 4 to 12 with starting eight containers without a cluster.
func (t *clusterBenchmark) measureScaling(ctx context.Context) error {
	if err := t.makeNetworks(ctx); err != nil {
		return err
	}
	const byAPI, byDockerRun = 0, 1 // the peers among ways
	ways := []method{
		byAPI: t.engines("8 parallel create and start by the engines' API", t.createStart()),
		byDockerRun: t.engines("8 parallel `docker run` with a network and a published port",
			t.dockerRun("--network", "bench1", "-p", "8000")),
		t.engines("8 parallel `docker run`", t.dockerRun()),
		t.engines("8 parallel create and start with two networks", t.createStart("bench1", "bench2")),
	}
	services := []scaledService{
		{on: t.ours, name: "plain"},
		{on: t.ours, name: "published", what: ", with a published port", port: 8081},
		{on: t.ours, name: "stacked", what: ", with a published port and a network", port: 8085,
			networks: []string{"overlay"}},
		{on: t.ours, name: "tagged", what: ", without a digest", byTag: true},
	}
	if t.swarm != nil {
		services = append(services, scaledService{on: t.swarm, name: "plain"})
	}
	for _, service := range services {
		if err := service.create(ctx); err != nil {
			return err
		}
		ways = append(ways, service.method())
	}
	times, err := takeTurns(ctx, ways, t.rounds)
	if err != nil {
		return err
	}
	for i, w := range ways {
		t.out.add(w.name, summary(times[i]),
			fmt.Sprintf("%.2fx the API", median(times[i]).Seconds()/median(times[byAPI]).Seconds()),
			fmt.Sprintf("%.2fx docker run with both", median(times[i]).Seconds()/median(times[byDockerRun]).Seconds()))
	}
	if err := t.measureSteps(ctx, services[0]); err != nil {
		return err
	}
	for _, service := range services {
		if err := service.on.remove(ctx, service.name); err != nil {
			return err
		}
	}
	return nil
}

// makeNetworks makes the engines' networks bench1 and bench2, and the cluster's network overlay.
func (t *clusterBenchmark) makeNetworks(ctx context.Context) error {
	for _, h := range t.ours.hosts {
		for _, name := range []string{"bench1", "bench2"} {
			if _, err := docker(ctx, h, "network", "create", name); err != nil {
				return err
			}
		}
	}
	if err := t.ours.waitReady(ctx); err != nil {
		return err
	}
	overlay := network.CreateRequest{Name: "overlay", CreateOptions: network.CreateOptions{Driver: "overlay"}}
	return t.ours.call(ctx, t.ours.hosts[0], http.MethodPost, "/networks/create", overlay, nil)
}

// takeTurns times each way in each round, after one round to warm up.
func takeTurns(ctx context.Context, ways []method, rounds int) ([][]time.Duration, error) {
	times := make([][]time.Duration, len(ways))
	for round := range rounds + 1 {
		for i, w := range ways {
			begun := time.Now()
			if err := w.do(ctx); err != nil {
				return nil, err
			}
			if took := time.Since(begun); round > 0 {
				times[i] = append(times[i], took)
			}
			if err := w.undo(ctx); err != nil {
				return nil, err
			}
			if err := wait(ctx, time.Second); err != nil {
				return nil, err
			}
		}
	}
	return times, nil
}

// create starts the first four replicas.
func (s scaledService) create(ctx context.Context) error {
	if err := s.on.waitReady(ctx); err != nil {
		return err
	}
	image, err := s.on.pinnedImage(ctx)
	if err != nil {
		return err
	}
	if s.byTag {
		image = s.on.image
	}
	if err := s.on.createOf(ctx, image, s.name, 4, s.port, s.networks...); err != nil {
		return err
	}
	return s.on.waitRunning(ctx, s.on.hosts[0], s.name, 4, "")
}

func (s scaledService) method() method {
	return method{s.on.name + ": 4 -> 12 until all run" + s.what, s.scaleUp, s.scaleDown}
}

func (s scaledService) scaleUp(ctx context.Context) error {
	if err := s.on.scale(ctx, s.on.hosts[0], s.name, 12); err != nil {
		return err
	}
	return s.on.waitCount(ctx, s.name, 12)
}

func (s scaledService) scaleDown(ctx context.Context) error {
	if err := s.on.scale(ctx, s.on.hosts[0], s.name, 4); err != nil {
		return err
	}
	return s.on.waitRunning(ctx, s.on.hosts[0], s.name, 4, "")
}

// engines is eight containers made by run at the same time, on the engines of the hosts in turn.
func (t *clusterBenchmark) engines(name string, run func(ctx context.Context, h lab.Host, name string) error) method {
	on := func(i int) lab.Host { return t.ours.hosts[i%len(t.ours.hosts)] }
	all := func(ctx context.Context, f func(ctx context.Context, h lab.Host, name string) error) error {
		g, ctx := errgroup.WithContext(ctx)
		for i := range 8 {
			g.Go(func() error { return f(ctx, on(i), fmt.Sprint("bench", i)) })
		}
		return g.Wait()
	}
	remove := func(ctx context.Context, h lab.Host, name string) error {
		return t.ours.callAt(ctx, h.EngineSocket, http.MethodDelete, "/containers/"+name+"?force=1", nil, nil)
	}
	return method{name, func(ctx context.Context) error { return all(ctx, run) },
		func(ctx context.Context) error { return all(ctx, remove) }}
}

func (t *clusterBenchmark) dockerRun(options ...string) func(context.Context, lab.Host, string) error {
	return func(ctx context.Context, h lab.Host, name string) error {
		args := slices.Concat([]string{"run", "-d", "--name", name}, options, []string{t.ours.image})
		_, err := docker(ctx, h, args...)
		return err
	}
}

func (t *clusterBenchmark) createStart(networks ...string) func(context.Context, lab.Host, string) error {
	request := container.CreateRequest{Config: &container.Config{Image: t.ours.image}}
	if len(networks) > 0 {
		request.HostConfig = &container.HostConfig{NetworkMode: container.NetworkMode(networks[0])}
		request.NetworkingConfig = &network.NetworkingConfig{
			EndpointsConfig: map[string]*network.EndpointSettings{networks[0]: {}},
		}
	}
	return func(ctx context.Context, h lab.Host, name string) error {
		post := func(path string, body any) error {
			return t.ours.callAt(ctx, h.EngineSocket, http.MethodPost, path, body, nil)
		}
		if err := post("/containers/create?name="+name, request); err != nil {
			return err
		}
		for _, other := range networks[min(1, len(networks)):] { // old engines accept only one at first
			if err := post("/networks/"+other+"/connect", network.ConnectOptions{Container: name}); err != nil {
				return err
			}
		}
		return post("/containers/"+name+"/start", nil)
	}
}
