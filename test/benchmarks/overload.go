package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/examples/prime/load/loadgen"
	"github.com/miniswarm/miniswarm/internal/lab"
)

const (
	// lastRelease is the binary of 0.10, which scripts/setup.sh bench builds.
	lastRelease = "/var/lib/miniswarm-releases/d2f4ce09"
	// modelServer needs 20 ms of CPU time for a request, and about 170 MiB.
	modelServer, modelPort = "test/e2e/testdata/model/server.py", 8000
	modelService           = "model"
	// Users pause for meanPause seconds, and would ask for overloadFactor times the capacity if they never had to wait.
	meanPause, overloadFactor = 3, 3
	// patience is how long a user waits for a response.
	patience = time.Minute
	// tooMany replicas need twice the memory of all hosts.
	usualReplicas, tooMany = 4, 40
	// The service is full while it gives fullShare of its capacity in every fullWindow, and no request fails.
	fullShare, fullWindow = 0.9, 5
)

// overloadRun is the story of one system: an overload, a scaling beyond the memory, and the scaling down.
type overloadRun struct {
	name        string
	healthCheck bool
	// capacity is the responses in a second to a few users who never pause.
	capacity float64
	// users is the same in all runs. The first one chooses it.
	users  int
	result loadgen.Result
	// seconds are those since the user began to scale down, and accepted is when the manager accepted that, or 0.
	seconds  []loadgen.Live
	accepted time.Duration
}

func overloadFlags(f *flag.FlagSet) func(context.Context, *table) error {
	systems := f.String("systems", "swarm,"+lastRelease+",miniswarm",
		"the `systems`: swarm, miniswarm, or paths of miniswarm binaries")
	checks := f.String("health-check", "without,with", "run `without,with` a health check, or only one of them")
	length := f.Duration("for", 25*time.Second, "how long each of the three phases lasts")
	return func(ctx context.Context, out *table) (err error) {
		variants := strings.Split(*checks, ",")
		if slices.ContainsFunc(variants, func(v string) bool { return v != "with" && v != "without" }) {
			return fmt.Errorf("-health-check %s: use without and with, with a comma between them", *checks)
		}
		if *length < 2*fullWindow*time.Second {
			return fmt.Errorf("-for must be at least %d s", 2*fullWindow)
		}
		if err := lab.Check(); err != nil {
			return err
		}
		b, err := build(ctx)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, b.remove()) }()
		b.machine = lab.Options{Memory: 1 << 30, HostCPUs: 0.5, DiskMiB: 4 << 10, EngineOnDisk: true,
			DiskSpeed: lab.CloudDisk()}
		var runs []*overloadRun
		defer func() { reportOverloads(out, runs) }()
		for _, variant := range variants {
			for name := range strings.SplitSeq(*systems, ",") {
				r := &overloadRun{name: name, healthCheck: variant == "with"}
				if len(runs) > 0 {
					r.users = runs[0].users
				}
				if err := r.measure(ctx, b, *length); err != nil {
					return fmt.Errorf("%s: %w", r, err)
				}
				runs = append(runs, r)
			}
		}
		return nil
	}
}

func (r *overloadRun) String() string {
	name := strings.Replace(r.name, lastRelease, "0.10", 1)
	if r.healthCheck {
		return name + ", health check"
	}
	return name
}

// measure uses new hosts, because the story may leave them wedged.
func (r *overloadRun) measure(ctx context.Context, b built, length time.Duration) (err error) {
	s, err := newNamedSystem(ctx, b, r.name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.tearDown()) }()
	if err := r.deploy(ctx, s); err != nil {
		return err
	}
	var targets []string
	for _, h := range s.hosts {
		targets = append(targets, fmt.Sprintf("http://%s:%d", h.Addr, modelPort))
	}
	if r.capacity, err = measureCapacity(ctx, targets); err != nil {
		return err
	}
	r.users = cmp.Or(r.users, int(overloadFactor*meanPause*r.capacity))
	if err := r.play(ctx, s, targets, length); err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "%s: capacity %.1f/s, %d users\n", r, r.capacity, r.users)
	r.result.Total.Replicas = nil // the server does not name them
	return r.result.WriteTable(os.Stderr)
}

func (r *overloadRun) deploy(ctx context.Context, s *system) error {
	const image = "python:3.13-slim"
	if out, err := exec.CommandContext(ctx, "scripts/stand-ins.sh", s.Registry(), image).CombinedOutput(); err != nil {
		return fmt.Errorf("scripts/stand-ins.sh: %w\n%s", err, out)
	}
	program, err := os.ReadFile(modelServer)
	if err = errors.Join(err, s.Preload(ctx, s.Registry()+"/"+image), s.waitReady(ctx)); err != nil {
		return err
	}
	spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: modelService}}
	spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(usualReplicas))}
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
		Image: s.Registry() + "/" + image, Args: []string{"python3", "-c", string(program)},
		Env: []string{"SLOT={{.Task.Slot}}"},
	}
	if r.healthCheck {
		spec.TaskTemplate.ContainerSpec.Healthcheck = &container.HealthConfig{
			Test:     []string{"CMD-SHELL", "wget -q -O /dev/null http://127.0.0.1:$((9000 + SLOT))/healthz"},
			Interval: 10 * time.Second, Timeout: 5 * time.Second, Retries: 2, StartPeriod: time.Minute,
		}
	}
	// Swarm's routing mesh needs IPVS, which a kernel may not have. Its replicas share a port of their host instead.
	if r.name == "swarm" {
		spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "host"}}
	} else {
		spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{
			{Protocol: swarm.PortConfigProtocolTCP, TargetPort: modelPort, PublishedPort: modelPort},
		}}
	}
	if err := s.call(ctx, s.hosts[0], http.MethodPost, "/services/create", spec, nil); err != nil {
		return err
	}
	if err := s.waitCount(ctx, modelService, usualReplicas); err != nil {
		return err
	}
	// Without a health check, a replica counts as running before it listens.
	script := fmt.Sprintf(`for pid in $(pgrep -x python3); do
		grep -m1 ':%04X 00000000:0000 0A' /proc/$pid/net/tcp; done; true`, modelPort)
	return waitUntil(ctx, "all replicas listen", func(ctx context.Context) (bool, error) {
		listening := 0
		for _, h := range s.hosts {
			out, err := s.Output(ctx, h.Name, "sh", "-c", script)
			if err != nil {
				return false, err
			}
			listening += strings.Count(out, "\n")
		}
		return listening == usualReplicas, wait(ctx, time.Second)
	})
}

// measureCapacity keeps every replica busy, with queues that are too short for any timeout.
func measureCapacity(ctx context.Context, targets []string) (float64, error) {
	const warmUp, length = time.Second, 5 * time.Second
	users, err := loadgen.New(loadgen.Config{Targets: targets, Users: 24, ThinkMin: -1, ThinkMax: -1})
	if err != nil {
		return 0, err
	}
	load, cancel := context.WithTimeout(ctx, warmUp+length)
	defer cancel()
	defer time.AfterFunc(warmUp, func() { users.Phase("measured") }).Stop()
	result, err := users.Run(load)
	if err = errors.Join(err, ctx.Err()); err != nil {
		return 0, err
	}
	last := result.Phases[len(result.Phases)-1]
	if last.Answered == 0 {
		return 0, fmt.Errorf("no request was answered: %v", last.Examples)
	}
	return last.AnsweredPerSecond, nil
}

const scalingDown = "scaled down"

// play runs the three phases. A manager that does not answer is a result, not an error.
func (r *overloadRun) play(ctx context.Context, s *system, targets []string, length time.Duration) error {
	users, err := loadgen.New(loadgen.Config{
		Targets: targets, Users: r.users, SpawnRate: 300, Timeout: patience, FirstPhase: "overload",
		Live: func(now loadgen.Live) {
			if now.Phase == scalingDown {
				r.seconds = append(r.seconds, now)
			}
		},
	})
	if err != nil {
		return err
	}
	load, stop := context.WithCancel(ctx)
	ended := make(chan error)
	go func() {
		var err error
		r.result, err = users.Run(load)
		ended <- err
	}()
	// phase returns how long the manager took to accept a number of replicas, or 0.
	phase := func(name string, replicas uint64) (accepted time.Duration) {
		users.Phase(name)
		began := time.Now()
		ctx, cancel := context.WithTimeout(ctx, length)
		defer cancel()
		if waitUntil(ctx, name, func(context.Context) (bool, error) {
			return true, s.scale(ctx, s.hosts[0], modelService, replicas)
		}) == nil {
			accepted = time.Since(began)
		}
		<-ctx.Done()
		return accepted
	}
	if err = wait(ctx, length); err == nil && phase(fmt.Sprint("scaled to ", tooMany), tooMany) == 0 {
		err = errors.New("the manager has not accepted the scaling up")
	}
	if err == nil {
		r.accepted = phase(scalingDown, usualReplicas)
	}
	stop()
	return errors.Join(err, <-ended, ctx.Err())
}

// secondsToFullService returns the first second from which on the service is full, or false if it is not in the end.
func secondsToFullService(seconds []loadgen.Live, capacity float64) (first int, ok bool) {
	for from := 0; from+fullWindow <= len(seconds); from++ {
		answered, failed := 0.0, 0.0
		for _, s := range seconds[from : from+fullWindow] {
			answered, failed = answered+s.RequestsPerSecond-s.FailuresPerSecond, failed+s.FailuresPerSecond
		}
		if ok = failed == 0 && answered >= fullShare*capacity*fullWindow; !ok {
			first = from + 1
		}
	}
	return first, ok
}

// reportOverloads compares all runs with the highest capacity, so that a system's own overhead counts against it.
func reportOverloads(out *table, runs []*overloadRun) {
	capacity := 0.0
	for _, r := range runs {
		capacity = max(capacity, r.capacity)
	}
	out.add("the replicas can give", fmt.Sprintf("%.1f/s", capacity))
	out.add("share of that", "overload", fmt.Sprint("scaled to ", tooMany), scalingDown, "in all",
		"failed", "full service")
	for _, r := range runs {
		var figures []string
		for _, p := range append(slices.Clone(r.result.Phases), r.result.Total) {
			figures = append(figures, fmt.Sprintf("%.0f %%", 100*p.AnsweredPerSecond/capacity))
		}
		full := fmt.Sprintf("not within %d s", len(r.seconds))
		if r.accepted == 0 {
			full = "the manager did not answer"
		} else if first, ok := secondsToFullService(r.seconds, capacity); ok {
			full = fmt.Sprintf("after %.0f s", max(float64(first), r.accepted.Seconds()))
		}
		out.add(r.String(), append(figures, fmt.Sprint(r.result.Total.Failures), full)...)
	}
}
