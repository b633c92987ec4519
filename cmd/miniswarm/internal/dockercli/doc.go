// Package dockercli has the commands that Docker's command line has as well: service, stack, node, network, secret,
// config.
//
// They are Docker's own implementation, with its tables, flags and messages, run against the miniswarm daemon. This
// package adds to them what Docker has not: dry runs, explain, exec and cp in replicas, and devices. Package converge
// does the waiting, and package stack deploys Compose files.
//
// The additions work by wrapping. Docker's commands run with a [recordingClient], which sees what they write. So the
// code that runs afterwards knows which services to wait for, and a dry run can collect the changes instead of making
// them.
package dockercli
