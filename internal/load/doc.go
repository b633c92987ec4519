// Package load is the subsystem that acts on the samples of internal/metrics, and simulates them. It has no code.
//
//   - Package bottleneck diagnoses what limits a slow service (rules.go).
//   - Package autoscale turns samples into a number of replicas (decide.go), which manager/autoscaler.go stores.
//   - Package simload puts a load on simulated replicas in each second, and package queueing computes what becomes of
//     the requests. The results are samples like those of real nodes, which the real autoscaler reads.
package load
