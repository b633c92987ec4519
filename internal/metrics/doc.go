// Package metrics is the subsystem that measures CPU, memory, connections and requests. It has no code.
//
//  1. Package meter reads cgroups (cgroup.go), the machine (machine.go) and the replicas' connections (connections.go).
//  2. The agent sends the samples (agent/usagereport.go) and the proxy's counts of requests (agent/requestreport.go).
//  3. The leader receives them (manager/dispatcher/usagesamples.go). Package usage has their types (sample.go) and
//     keeps a bounded history in memory (history.go). Samples never reach the Raft log or a disk.
//  4. "service stats" shows the metrics of usage/stats.go, through manager/engineapi/stats.go.
package metrics
