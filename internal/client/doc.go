// Package client is the subsystem for the work that commands do on the user's machine. It has no code.
//
// daemonclient connects to the daemon, and has one function for a route. converge waits for the outcome of a rollout,
// and explains a failure. imagebuild runs "docker build". deploy joins them, on the path that internal/stack traces.
package client
