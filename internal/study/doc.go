// Package study is the subsystem for simulation scenarios, recordings, simulated load and custom placement strategies.
// They show the cluster's decisions without changing a cluster. It has no code of its own. Its packages build on
// package simulate, which runs the real orchestrator and scheduler in virtual time.
//
// "miniswarm simulate FILE" (cmd/miniswarm/internal/simulation/simulate.go) takes this path:
//
//  1. Package scenario reads the file (scenario.go, decode.go), and makes a world with its nodes and its stack.
//  2. Package leaderwork gives the world's leaders their work beside the planner: schedules, automatic rebalancing, and
//     the moves and copies of volumes.
//  3. Package scenario plays the events (event.go, run.go) and answers the questions (question.go).
//  4. If a service has a load, internal/load/simload turns it into samples, which the real autoscaler reads.
//  5. Package sizing plays a load again and again, to compare scaling policies (policies.go) or to find enough
//     replicas and machines (needs.go).
//
// Package strategy runs a script that ranks the nodes in such a world, and package comparison plays scenarios with
// several strategies and seeds.
//
// "miniswarm record" (record.go, beside simulate.go) leads from a real cluster to the disk. The leader streams its
// frames (manager/engineapi/framestream.go). Package recording masks what is private (mask.go), writes and reads the
// frames (writer.go, reader.go), and checks that this program decides as the leader did (replay.go).
//
// Package ui shows the same worlds and recordings in a browser. Package challenge has the workloads on which it grades
// a student's strategy. Package walkthrough has the lessons that follow one command or request step by step.
package study
