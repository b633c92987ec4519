// Package load is the subsystem for metrics (CPU, memory, connections and requests), bottleneck diagnosis and
// autoscaling. It has no code.
//
// From the kernel to the leader:
//
//  1. Package meter reads cgroups (cgroup.go), the machine (machine.go) and the replicas' connections (connections.go).
//     It is the only package here that has I/O.
//  2. The agent sends the samples over its session (agent/usagereport.go), and so the proxy's counts of requests
//     (agent/requestreport.go).
//  3. The leader receives them (manager/dispatcher/usagesamples.go). Package usage has their types (sample.go) and
//     keeps a bounded history in memory (history.go). Samples never reach the Raft log or a disk.
//
// From the history to a command or a decision:
//
//   - "service stats" shows the metrics of usage/stats.go, through manager/engineapi/stats.go.
//   - Package bottleneck diagnoses what limits a slow service (rules.go).
//   - Package autoscale turns samples into a situation (observe.go), and that into a number of replicas (decide.go).
//     manager/autoscaler.go runs it, and stores that number.
package load
