package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// settleFor is how long a cluster is left alone before it counts as idle. The leader probes new replicas at growing
// intervals, which are minutes by then.
const settleFor = 100 * time.Second

// idleStack is the Compose file of a small site. It has no virtual IPs, for which Docker Swarm would need IPVS.
const idleStack = `version: "3.8"
services:
  web: {image: "%[1]s", deploy: {replicas: 2, endpoint_mode: dnsrr}}
  db: {image: "%[1]s", volumes: ["data:/data"], deploy: {endpoint_mode: dnsrr}}
volumes: {data: {}}
`

const replicasOfIdleStack = 3

// idleBenchmark measures what nodes use while nothing happens.
type idleBenchmark struct {
	hosts, managers, replicas, stacks, rounds int
	length                                    time.Duration

	built   built
	systems []*system // miniswarm, and perhaps Docker Swarm
	out     *table
}

func idleFlags(f *flag.FlagSet) func(context.Context, *table) error {
	b := &idleBenchmark{}
	f.IntVar(&b.hosts, "hosts", 3, "how many `hosts`")
	f.IntVar(&b.managers, "managers", 1, "how many of them are `managers`")
	f.IntVar(&b.replicas, "replicas", siteReplicas, "how many `replicas` of one service run first; 0 creates no service")
	f.IntVar(&b.stacks, "stacks", 30, "how many `stacks` run afterwards; 0 skips that")
	f.IntVar(&b.rounds, "rounds", 3, "how many `times` to watch")
	f.DurationVar(&b.length, "for", time.Minute, "how long to watch each time")
	withSwarm := f.Bool("swarm", true, "watch a Docker Swarm of the same shape at the same time")
	return func(ctx context.Context, out *table) (err error) {
		if b.rounds < 1 {
			return errors.New("-rounds must be at least 1")
		}
		if err := lab.Check(); err != nil {
			return err
		}
		b.out = out
		if b.built, err = build(ctx); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, b.built.remove()) }()
		for _, up := range []func(context.Context, built, int, int) (*system, error){newMiniswarm, newSwarm} {
			var s *system
			if s, err = up(ctx, b.built, b.hosts, b.managers); err != nil {
				return err
			}
			defer func() { err = errors.Join(err, s.tearDown()) }()
			if err := s.waitReady(ctx); err != nil {
				return err
			}
			if b.systems = append(b.systems, s); !*withSwarm {
				break
			}
		}
		if err := b.measure(ctx, fmt.Sprint(b.replicas, " replicas"), b.startReplicas); err != nil || b.stacks == 0 {
			return err
		}
		return b.measure(ctx, fmt.Sprint(b.stacks, " stacks"), b.startStacks)
	}
}

func (b *idleBenchmark) startReplicas(ctx context.Context, s *system) error {
	if b.replicas == 0 {
		return nil
	}
	if err := s.create(ctx, "site", uint64(b.replicas), 0); err != nil {
		return err
	}
	return s.waitRunning(ctx, s.hosts[0], "site", b.replicas, "")
}

// startStacks replaces the service of startReplicas with stacks, each deployed by the system's own command.
func (b *idleBenchmark) startStacks(ctx context.Context, s *system) error {
	if b.replicas > 0 {
		if err := s.remove(ctx, "site"); err != nil {
			return err
		}
	}
	file, err := b.built.write("idle.yml", fmt.Appendf(nil, idleStack, s.image))
	if err != nil {
		return err
	}
	first, program := s.hosts[0], "docker"
	if s == b.systems[0] {
		program = b.built.miniswarm
	}
	for i := range b.stacks {
		args := []string{"stack", "deploy", "--detach", "-c", file, fmt.Sprint("site", i)}
		if _, err := typed(ctx, first.EngineSocket, first.DaemonSocket, program, args...); err != nil {
			return err
		}
	}
	return waitUntil(ctx, s.name+": all stacks run", func(ctx context.Context) (bool, error) {
		var services []struct{ ServiceStatus swarm.ServiceStatus }
		err := s.call(ctx, first, http.MethodGet, "/services?status=true", nil, &services)
		running := 0
		for _, service := range services {
			running += int(service.ServiceStatus.RunningTasks)
		}
		return running == b.stacks*replicasOfIdleStack, errors.Join(err, wait(ctx, time.Second))
	})
}

// measure starts a workload on each system, and watches all nodes at the same time.
func (b *idleBenchmark) measure(ctx context.Context, what string, start func(context.Context, *system) error) error {
	var nodes []*idleNode
	for _, s := range b.systems {
		if err := start(ctx, s); err != nil {
			return err
		}
		own, err := s.idleNodes(b.managers)
		if err != nil {
			return err
		}
		nodes = append(nodes, own...)
	}
	pause := settleFor
	for range b.rounds + 1 {
		if err := wait(ctx, pause); err != nil {
			return err
		}
		for _, n := range nodes {
			if err := n.read(); err != nil {
				return err
			}
		}
		pause = b.length
	}
	percent := func(cpu time.Duration) float64 { return 100 * cpu.Seconds() / b.length.Seconds() }
	for i, n := range nodes {
		used := n.rounds()
		figures := []string{
			fmt.Sprintf("resident %s (%s without files)", mib(n.resident), mib(n.resident-n.files)),
			fmt.Sprintf("%.2f %% of a core (%.2f-%.2f, %d rounds)",
				percent(median(used)), percent(slices.Min(used)), percent(slices.Max(used)), b.rounds),
		}
		if peer := i + b.hosts; peer < len(nodes) {
			figures = append(figures, fmt.Sprintf("%.2fx Swarm", percent(median(used))/percent(median(nodes[peer].rounds()))))
		}
		b.out.add(what+", "+n.name, figures...)
	}
	return nil
}

// idleNode is a node with its processes: dockerd, containerd, and miniswarm's daemon if it has one.
type idleNode struct {
	name string
	pids []string
	// cpu has the processes' CPU time at each reading.
	cpu []time.Duration
	// resident is their memory at the last reading. files is the part that is their binaries, which the kernel can drop.
	resident, files int64
}

func (s *system) idleNodes(managers int) (nodes []*idleNode, err error) {
	for i, h := range s.hosts {
		node := &idleNode{name: s.name + ": manager " + h.Name}
		if i >= managers {
			node.name = s.name + ": worker " + h.Name
		}
		for _, socket := range slices.Compact([]string{h.EngineSocket, s.socket(h)}) {
			pid, err := processWith(socket)
			if err != nil {
				return nil, err
			}
			node.pids = append(node.pids, pid)
		}
		containerd, err := childNamed(node.pids[0], "containerd")
		if err != nil {
			return nil, err
		}
		node.pids = append(node.pids, containerd)
		nodes = append(nodes, node)
	}
	return nodes, nil
}

// read records what the node's processes have used so far.
func (n *idleNode) read() (err error) {
	var cpu time.Duration
	n.resident, n.files = 0, 0
	for _, pid := range n.pids {
		own, ownErr := preciselyUsedBy(pid)
		children, childrenErr := usedByChildren(pid)
		resident, residentErr := statusBytes(pid, "VmRSS")
		files, filesErr := statusBytes(pid, "RssFile")
		cpu, n.resident, n.files = cpu+own+children, n.resident+resident, n.files+files
		err = errors.Join(err, ownErr, childrenErr, residentErr, filesErr)
	}
	n.cpu = append(n.cpu, cpu)
	return err
}

// rounds returns the CPU time between each two readings.
func (n *idleNode) rounds() (used []time.Duration) {
	for i := 1; i < len(n.cpu); i++ {
		used = append(used, n.cpu[i]-n.cpu[i-1])
	}
	return used
}

// childNamed finds the child of a process that runs a program.
func childNamed(parent, program string) (pid string, err error) {
	all, err := filepath.Glob("/proc/[0-9]*/status")
	for _, file := range all {
		status, _ := os.ReadFile(file) // the process may have just ended
		isChild := bytes.Contains(status, []byte("\nPPid:\t"+parent+"\n"))
		if isChild && bytes.HasPrefix(status, []byte("Name:\t"+program+"\n")) {
			return filepath.Base(filepath.Dir(file)), nil
		}
	}
	return "", errors.Join(err, fmt.Errorf("process %s has no child %s", parent, program))
}

// processWith finds the daemon that listens on a socket: the process that has its path as an argument and is no
// wrapper around it.
func processWith(socket string) (pid string, err error) {
	all, err := os.ReadDir("/proc")
	if err != nil {
		return "", err
	}
	for _, e := range all {
		line, err := os.ReadFile("/proc/" + e.Name() + "/cmdline")
		if err != nil {
			continue // not a process, or one that has just ended
		}
		args := strings.Split(string(bytes.TrimRight(line, "\x00")), "\x00")
		if !strings.HasSuffix(args[0], "miniswarm") && !strings.HasSuffix(args[0], "dockerd") {
			continue
		}
		for i, a := range args[1:] {
			listens := args[i] == "--socket" || args[i] == "-H" || args[i] == "--host"
			if listens && strings.TrimPrefix(a, "unix://") == socket || strings.TrimPrefix(a, "--host=unix://") == socket {
				return e.Name(), nil
			}
		}
	}
	return "", fmt.Errorf("no daemon listens on %s", socket)
}
