// Package labcmd has the command "miniswarm lab", which runs a multi-host test cluster on one machine and offers
// failure injection. Package lab does the work.
//
// The lab needs Linux. Builds for other systems, and those with the tag "client", get the stubs in client.go.
package labcmd
