// Package testkit is the room of what only tests use. The product imports none of it.
//
//   - wait has the one way to wait for a state, and to repeat an update that has lost against the leader.
//   - pipenet makes connections in memory, for the virtual time of testing/synctest.
//   - enginemock, fakemanagers and pebbletest stand in for a Docker Engine, for managers that hold blobs, and for a CA.
//   - testrun runs the steps of "make test" and "make test-all", and sums up their failures.
//
// Real hosts come from package lab.
package testkit
