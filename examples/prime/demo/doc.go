// Command demo shows miniswarm on three hosts of a lab, with the real commands and their output: one overloaded
// container, a cluster, four replicas, twelve replicas and what limits them, a node that fails under load, a load
// balancer whose clients do not notice the failure, and a service that grows and shrinks by itself.
//
//	make demo
//	go run ./examples/prime/demo -miniswarm bin/miniswarm
//
// The demo needs root and Linux, and takes less than three minutes. It checks each step and ends with exit code 1 at
// the first unexpected result. It always writes the measurements to out/demo-report.json, and removes the hosts, also
// after Ctrl-C.
//
// Each container has a processor limit, so that more replicas have more processor time, even on one machine.
package main
