//go:build linux && !client

package cmdenv

// ClientOnly is false in the full build for Linux, which has the daemon and the lab.
const ClientOnly = false
