package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/lab"
)

// settleFor is how long a cluster is left alone before it counts as idle.
const settleFor = 15 * time.Second

func idleFlags(f *flag.FlagSet) func(context.Context, *table) error {
	hosts := f.Int("hosts", 3, "how many `hosts`")
	managers := f.Int("managers", 1, "how many of them are `managers`")
	replicas := f.Int("replicas", siteReplicas, "how many `replicas` run; 0 creates no service")
	rounds := f.Int("rounds", 3, "how many `times` to watch")
	length := f.Duration("for", 30*time.Second, "how long to watch each time")
	withSwarm := f.Bool("swarm", true, "watch a Docker Swarm of the same shape at the same time")
	return func(ctx context.Context, out *table) (err error) {
		if *rounds < 1 {
			return errors.New("-rounds must be at least 1")
		}
		if err := lab.Check(); err != nil {
			return err
		}
		b, err := build(ctx)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, b.remove()) }()
		var nodes []idleNode
		for _, up := range []func(context.Context, built, int, int) (*system, error){newMiniswarm, newSwarm} {
			var s *system
			if s, err = up(ctx, b, *hosts, *managers); err != nil {
				return err
			}
			defer func() { err = errors.Join(err, s.tearDown()) }()
			own, err := s.idleNodes(ctx, *managers, *replicas)
			if err != nil {
				return err
			}
			if nodes = append(nodes, own...); !*withSwarm {
				break
			}
		}
		if err := wait(ctx, settleFor); err != nil {
			return err
		}
		return watchIdle(ctx, out, nodes, *rounds, *length)
	}
}

// idleNode is a node with its processes: dockerd, and miniswarm's daemon if it has one.
type idleNode struct {
	name string
	pids []string
}

// idleNodes starts the replicas, and returns the nodes.
func (s *system) idleNodes(ctx context.Context, managers, replicas int) (nodes []idleNode, err error) {
	if err := s.waitReady(ctx); err != nil {
		return nil, err
	}
	if replicas > 0 {
		if err := s.create(ctx, "site", uint64(replicas), 0); err != nil {
			return nil, err
		}
		if err := s.waitRunning(ctx, s.hosts[0], "site", replicas, ""); err != nil {
			return nil, err
		}
	}
	for i, h := range s.hosts {
		node := idleNode{name: s.name + ": manager " + h.Name}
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
		nodes = append(nodes, node)
	}
	return nodes, nil
}

// usage returns the CPU time of the node's processes so far, and their resident memory.
func (n idleNode) usage() (cpu time.Duration, memory int64, err error) {
	for _, pid := range n.pids {
		used, cpuErr := usedBy(pid)
		resident, memoryErr := statusBytes(pid, "VmRSS")
		cpu, memory, err = cpu+used, memory+resident, errors.Join(err, cpuErr, memoryErr)
	}
	return cpu, memory, err
}

func watchIdle(ctx context.Context, out *table, nodes []idleNode, rounds int, length time.Duration) error {
	before, memory := make([]time.Duration, len(nodes)), make([]int64, len(nodes))
	used := make([][]time.Duration, len(nodes))
	for round := range rounds + 1 {
		if round > 0 {
			if err := wait(ctx, length); err != nil {
				return err
			}
		}
		for i, n := range nodes {
			cpu, resident, err := n.usage()
			if err != nil {
				return err
			}
			if round > 0 {
				used[i] = append(used[i], cpu-before[i])
			}
			before[i], memory[i] = cpu, resident
		}
	}
	percent := func(cpu time.Duration) float64 { return 100 * cpu.Seconds() / length.Seconds() }
	for i, n := range nodes {
		out.add(n.name, "resident "+mib(memory[i]), fmt.Sprintf("%.2f %% of a core (%.2f-%.2f, %d rounds)",
			percent(median(used[i])), percent(slices.Min(used[i])), percent(slices.Max(used[i])), rounds))
	}
	return nil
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
