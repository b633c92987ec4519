// Package vms tests the Debian package on three virtual machines. It covers what a lab's hosts cannot, because they
// share a kernel: a stock kernel's modules and limits, ufw and firewalld, and a real power cut.
//
// Run it with "make test-vms", which builds its inputs in out/vms. The test runs in its own network namespace, where it
// is the machines' gateway and all their clients. It writes their logs to out/vms.
//
// TestAgainstSwarm uses the same machines to compare the routing mesh with Docker Swarm's.
package vms
