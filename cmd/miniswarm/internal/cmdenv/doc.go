// Package cmdenv has what the commands of miniswarm share: the streams of the process, the global flags, and the
// connection to the daemon, which it starts if necessary.
//
// Docker's commands (service, stack, node and others) do not use it: see package dockercli.
package cmdenv
