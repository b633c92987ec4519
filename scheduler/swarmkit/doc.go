// Package swarmkit compares the scheduler with Docker Swarm's own, swarmkit. Both place the same tasks on the same
// nodes, and every node must get the same number of tasks.
//
// The package is a module of its own, so that miniswarm does not depend on swarmkit. `make test-gate` runs it.
// To run it alone:
//
//	cd scheduler/swarmkit && go test -seeds 10000
//
// If nodes or branches tie, swarmkit's choice depends on the order of Go's maps. So the names of nodes in the same
// branch are not compared, and a scenario with a different result is repeated: swarmkit must give miniswarm's result
// sometimes. Some orders never occur, however. If repeating does not help, both results must be possible by swarmkit's
// rules for ties, which ties_test.go has.
package swarmkit
