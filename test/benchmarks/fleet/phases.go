package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/prometheus/procfs"

	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// arrivalPause is the time between the first sessions of two agents.
const arrivalPause = 2 * time.Millisecond

// trial is one run of all phases.
type trial struct {
	options
	leader     *leader
	fleet      *fleet
	out        io.Writer
	generation int // ForceUpdate of the service
	agents     sync.WaitGroup
}

func measure(ctx context.Context, o options) error {
	if err := os.MkdirAll(o.dir, 0o755); err != nil {
		return fmt.Errorf("create the directory for results: %w", err)
	}
	results, err := os.Create(filepath.Join(o.dir, fmt.Sprintf("fleet-%d.txt", o.nodes)))
	if err != nil {
		return fmt.Errorf("create the file for results: %w", err)
	}
	defer results.Close()
	dir, err := os.MkdirTemp(o.dir, "fleet")
	if err != nil {
		return fmt.Errorf("create the leader's directory: %w", err)
	}
	defer os.RemoveAll(dir)
	defer os.Rename(filepath.Join(dir, logName), filepath.Join(o.dir, fmt.Sprintf("fleet-%d.log", o.nodes)))
	t := &trial{
		options: o,
		leader:  &leader{dir: dir},
		fleet:   &fleet{spread: o.spread, samples: o.samples, agents: make([]*agent, o.nodes)},
		out:     io.MultiWriter(os.Stdout, results),
	}
	if err := t.leader.start(); err != nil {
		return err
	}
	defer t.leader.kill()
	defer t.agents.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := t.createCluster(ctx); err != nil {
		return fmt.Errorf("create the cluster: %w", err)
	}
	fmt.Fprintf(t.out, "%5d nodes  done s  tables s  leader s  agents s  sent MiB  memory MiB  lost  down  load\n",
		o.nodes)
	for _, p := range []struct {
		name string
		do   func(context.Context) error
	}{
		{"connect", t.connect}, {"rest", t.idle}, {"create", t.create}, {"update", t.update},
		{"failure", t.fail}, {"return", t.powerOn}, {"restart", t.restart},
	} {
		if err := t.phase(ctx, p.name, p.do); err != nil {
			return fmt.Errorf("phase %s: %w", p.name, err)
		}
	}
	return nil
}

// usage is what was used and counted so far.
type usage struct {
	leader, agents procfs.ProcStat
	sent, lost     int64
	down           int
}

func (t *trial) usage() (u usage) {
	stat := func(pid int) (s procfs.ProcStat) {
		if p, err := procfs.NewProc(pid); err == nil {
			s, _ = p.Stat()
		}
		return s
	}
	u.leader, u.agents = stat(t.leader.cmd.Process.Pid), stat(os.Getpid())
	u.sent, u.lost, u.down = t.fleet.received.Load(), t.fleet.lost.Load(), t.leader.logged("node is down")
	return u
}

// phase prints one row: the time until do has returned and until all routing tables are right, CPU times, the
// sessions that ended, and the nodes that were marked Down.
func (t *trial) phase(ctx context.Context, name string, do func(context.Context) error) error {
	t.fleet.tables.forget()
	if t.profiles != "" {
		fmt.Fprintln(t.leader.input, filepath.Join(t.profiles, name+".prof"))
		profileTo(filepath.Join(t.profiles, name+"-agents.prof"))
	}
	before, began := t.usage(), time.Now()
	err := do(ctx)
	done := time.Since(began)
	if err == nil {
		err = t.waitFor(ctx, "the routing tables", func() bool {
			tasks, _ := t.fleet.runs(t.generation)
			return t.fleet.routeTo(tasks)
		})
	}
	tables, after := time.Since(began), t.usage()
	fmt.Fprintln(t.leader.input)
	profileTo("")
	if after.leader.PID != before.leader.PID {
		before.leader = procfs.ProcStat{}
	}
	if err == nil {
		err = t.waitForQuiet(ctx)
	} else if t.profiles != "" {
		retry.Sleep(ctx, 2*time.Second) // the leader writes its profile before it is killed
	}
	last := t.usage()
	fmt.Fprintf(t.out, "%-11s %7.2f %9.2f %9.2f %9.2f %9.1f %11d %5d %5d %5.1f\n", name, done.Seconds(), tables.Seconds(),
		after.leader.CPUTime()-before.leader.CPUTime(), after.agents.CPUTime()-before.agents.CPUTime(),
		float64(after.sent-before.sent)/(1<<20), after.leader.ResidentMemory()>>20,
		last.lost-before.lost, last.down-before.down, loadAverage())
	return err
}

func loadAverage() float64 {
	if fs, err := procfs.NewDefaultFS(); err == nil {
		if load, err := fs.LoadAvg(); err == nil {
			return load.Load1
		}
	}
	return 0
}

func (t *trial) waitFor(ctx context.Context, what string, done func() bool) error {
	ctx, cancel := context.WithTimeoutCause(ctx, t.limit, errors.New("the time of -limit has passed"))
	defer cancel()
	for !done() {
		if !retry.Sleep(ctx, 10*time.Millisecond) {
			return fmt.Errorf("wait for %s: %w", what, context.Cause(ctx))
		}
	}
	return nil
}

// waitForQuiet waits until the agents were sent no change for a second.
func (t *trial) waitForQuiet(ctx context.Context) error {
	changes, since := t.fleet.changes.Load(), time.Now()
	return t.waitFor(ctx, "the end of all changes", func() bool {
		if now := t.fleet.changes.Load(); now != changes {
			changes, since = now, time.Now()
		}
		return time.Since(since) > time.Second
	})
}

func (t *trial) waitForSessions(ctx context.Context, n int) error {
	return t.waitFor(ctx, fmt.Sprint(n, " sessions"), func() bool { return t.fleet.sessions.Load() == int64(n) })
}

func (t *trial) waitForReplicas(ctx context.Context) error {
	return t.waitFor(ctx, "the replicas", func() bool { _, all := t.fleet.runs(t.generation); return all })
}

func (t *trial) createCluster(ctx context.Context) error {
	err := t.waitFor(ctx, "the daemon", func() bool {
		conn, err := t.leader.dial(ctx, "", "")
		return err == nil && conn.Close() == nil
	})
	if err != nil {
		return err
	}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	addr := free.Addr().String()
	_ = free.Close()
	t.fleet.addr = addr
	req := swarm.InitRequest{ListenAddr: addr, AdvertiseAddr: addr, Availability: swarm.NodeAvailabilityDrain}
	req.Spec.Dispatcher.HeartbeatPeriod = t.heartbeat
	if err := t.leader.call(ctx, "/swarm/init", req, nil); err != nil {
		return err
	}
	var created swarm.Swarm
	if err := t.leader.call(ctx, "/swarm", nil, &created); err != nil {
		return err
	}
	return t.fleet.join(ctx, created.JoinTokens.Worker)
}

func (t *trial) connect(ctx context.Context) error {
	for _, a := range t.fleet.agents {
		t.agents.Go(func() { a.run(ctx) })
		retry.Sleep(ctx, arrivalPause)
	}
	return t.waitForSessions(ctx, t.nodes)
}

func (t *trial) idle(ctx context.Context) error {
	retry.Sleep(ctx, t.rest)
	return ctx.Err()
}

// image has a digest, so that the leader asks no registry about it.
const image = "localhost/prime@sha256:0000000000000000000000000000000000000000000000000000000000000000"

// create creates a published service with one replica for each node.
func (t *trial) create(ctx context.Context) error {
	replicas := uint64(t.nodes)
	spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "fleet"}}
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: image}
	spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &replicas}
	spec.UpdateConfig = &swarm.UpdateConfig{Parallelism: replicas / 10}
	spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 8000, PublishedPort: 8081}}}
	if err := t.leader.call(ctx, "/services/create", spec, nil); err != nil {
		return err
	}
	return t.waitForReplicas(ctx)
}

// update replaces all replicas, a tenth at a time.
func (t *trial) update(ctx context.Context) error {
	var s swarm.Service
	if err := t.leader.call(ctx, "/services/fleet", nil, &s); err != nil {
		return err
	}
	t.generation, s.Spec.TaskTemplate.ForceUpdate = 1, 1
	if err := t.leader.call(ctx, fmt.Sprint("/services/fleet/update?version=", s.Version.Index), s.Spec, nil); err != nil {
		return err
	}
	return t.waitForReplicas(ctx)
}

// fail cuts the power of a tenth of the nodes.
func (t *trial) fail(ctx context.Context) error {
	for _, a := range t.fleet.agents[:t.nodes/10] {
		a.powerOff()
	}
	return t.waitForReplicas(ctx)
}

// powerOn boots the failed nodes, which have lost their routing tables.
func (t *trial) powerOn(ctx context.Context) error {
	if err := t.waitForSessions(ctx, t.nodes-t.nodes/10); err != nil {
		return err
	}
	empty := &table{}
	for _, a := range t.fleet.agents[:t.nodes/10] {
		a.table.Store(empty)
		a.off.Store(false)
	}
	return t.waitForSessions(ctx, t.nodes)
}

// restart kills the leader and starts it again at once.
func (t *trial) restart(ctx context.Context) error {
	t.leader.kill()
	if err := t.waitForSessions(ctx, 0); err != nil {
		return err
	}
	t.fleet.lost.Add(-int64(t.nodes)) // these had to end
	if err := t.leader.start(); err != nil {
		return err
	}
	if t.profiles != "" {
		fmt.Fprintln(t.leader.input, filepath.Join(t.profiles, "restart.prof"))
	}
	return t.waitForSessions(ctx, t.nodes)
}
