// Command demo shows miniswarm on three hosts of a lab, with the real commands and their output: one overloaded
// container, a cluster, four replicas, twelve replicas and what limits them, a node that fails under load, a load
// balancer whose clients do not notice the failure, and a service that autoscales.
//
//	make demo
//	go run ./examples/prime/demo -miniswarm bin/miniswarm
//
// The demo needs root and Linux, and takes about two minutes once it is built. It first measures what one replica can
// do, and chooses five times that as the load, unless -users sets the number of users.
//
// It exits with code 1 at the first of these checks that fails: the replicas are spread evenly, scaling up keeps
// the running containers, every replica responds through every node, the replicas of a failed node are replaced, and no
// request is lost under a load that the replicas can bear. Throughput, latencies, bottlenecks and autoscaling depend on
// the machine, so they are only reported. The demo always writes the measurements to out/demo-report.json, and removes
// the hosts, also after Ctrl-C.
//
// Each container has a CPU limit, so that more replicas have more CPU time, even on one machine.
package main
