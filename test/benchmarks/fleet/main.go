// Command fleet measures one leader with thousands of agents:
//
//	go run ./test/benchmarks/fleet -nodes 1000
//
// The leader is the real daemon in a process of its own, with its store on disk and its cluster port on the loopback
// address. This process is all agents. Each has its own certificate and TLS session and keeps the times of package
// agent, but has no engine, kernel or database. Agents that get the same routing update decode it once for all.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"
	"time"
)

type options struct {
	nodes             int
	dir               string
	rest, limit       time.Duration
	heartbeat, spread time.Duration
	samples           bool
	profiles          string
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "fleet:", err)
		stop()
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	if len(os.Args) == 3 && os.Args[1] == leaderCommand {
		return runLeader(ctx, os.Args[2])
	}
	var o options
	flag.IntVar(&o.nodes, "nodes", 1000, "number of agents, and of replicas")
	flag.StringVar(&o.dir, "dir", "out/bench", "directory for the results and the leader's store")
	flag.DurationVar(&o.rest, "rest", 10*time.Second, "how long to measure the idle cluster")
	flag.DurationVar(&o.limit, "limit", 2*time.Minute, "longest time that a phase may take")
	flag.DurationVar(&o.heartbeat, "heartbeat", 0, "heartbeat period; 0 means the default")
	flag.DurationVar(&o.spread, "spread", 0, "containers take up to this much longer to start")
	flag.BoolVar(&o.samples, "samples", true, "agents report what they use; turn it off to compare")
	flag.StringVar(&o.profiles, "profiles", "", "directory for profiles of leader and agents in each phase")
	flag.Parse()
	if o.nodes < 10 || o.spread < 0 || flag.NArg() > 0 {
		return errors.New("use only flags, with at least 10 nodes and no negative spread; -h lists them")
	}
	debug.SetGCPercent(400) // the agents stand for many machines, and should leave the CPUs to the leader
	return measure(ctx, o)
}
