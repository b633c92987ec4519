// Package sim simulates whole clusters in one process and injects faults. It contains only tests. This page says how to
// read and replay them.
//
// A world starts with three or five managers and two workers. Each host has what a machine has: an engine, a disk, a
// clock and a routing mesh. While its daemon runs, the host also has a process made of the real parts: raftstore.Store
// on real files, manager.Manager with its loop, dispatcher and TLS handler, engineapi.Server, agent.Agent, and the
// role.Supervisor that starts and stops the manager. Only the machine is simulated: the engine is agent/docker/fake,
// the network is an implementation of TCP in memory, and time is the virtual time of testing/synctest, so that a minute
// takes a fraction of a second. In every second seed the stores exchange messages directly instead of over TCP, and
// single messages are dropped, duplicated and reordered.
//
// # Seeds
//
// A seed determines the size of the cluster, the faults with their times, and what each client does. The faults are:
// daemons that are killed, also at named points of the store (raftstore.Hooks) with an incomplete write; machines
// without power; frozen daemons; network partitions, in one direction or both; unreliable networks; disks that are
// slow, full or fail a sync; engines that restart or hang; clocks that jump; containers that exit; transfers of
// leadership. Clients create, read, update and remove configs. An operator deploys, scales, updates and removes
// services and drains nodes. Both use the Engine API of any manager.
//
// In every fourth seed, roles change too: nodes are promoted and demoted, also while faults occur, and machines are
// lost for good and replaced by new ones.
//
// The invariants are checked during all of this. docs/decisions/0010 lists them. When the faults end, the cluster must
// converge, and the history of the clients must be linearizable.
//
// TestOverload plays seeds in which every machine stays alive, but the leader is slow, many nodes are silent, or the
// cluster is large. No node may be marked Down in them.
//
// # Replay
//
//	make sim SEEDS=1000      many new seeds
//	make sim SEED=123        one seed, with its trace
//	make sim SEED=123 TIMES=50
//	make sim SEEDS=100 MEMBERS=1   roles change in every seed
//
// A seed determines the faults and the workload, but not the order in which goroutines run. A rare failure may
// therefore need several TIMES to occur again. Each run prints a trace of all actions and observations.
//
// # Rollouts
//
// TestRollouts deploys good and broken releases to one manager and one worker, without faults. A case combines a
// behavior (rolloutbehaviors_test.go) with an update order, a replica count, a health check, an exposure, a command, a
// history and a failure action. It checks the command's result, what runs afterwards, what visitors got, and that a
// rollback repairs a failure. rolloutlimits_test.go lists the cases that no orchestrator could decide.
//
// The commands (packages deploy and converge), probes, routing tables and decisions are the product's. The programs and
// the forwarding of visitors' requests are models. Health checks run at their interval, as before Docker Engine 25.
//
//	go test ./test/sim -run TestRollouts                   each behavior with each value of each dimension
//	go test ./test/sim -run TestRollouts -strength 3       with each three values, as in make test-all; 7 runs all
//	go test ./test/sim -run TestRollouts/404/start-first   every case that matches, with its trace if -v is given
//
// # Stacks
//
// TestStacks combines the two: a user deploys good and broken versions of a stack with depends_on and a migration, and
// rolls back, during the faults of a seed. Commands have --prune, --rollback-on-failure or --detach, get Ctrl-C or
// SIGKILL, and run two at once. Their writes are delayed, lose their responses, or are followed by a crash of the
// leader. Clocks and roles do not change. "make sim" runs one such seed for every four others.
//
//	go test ./test/sim -v -run TestStacks -seed 123
//
// TestCanaries holds a canary through the faults of a seed while it is scaled, and then finishes or cancels it.
//
// # Tests of the simulator
//
// TestBroken... run clusters with an injected bug: a log that reports data as synced too early, an agent that reports a
// container as stopped too early, managers that read without asking the others, removals of members that are decided
// with replies of dead members, voters without data, and lost removals and exit codes. These tests fail if the
// simulator does not detect the bug.
package sim
