// Package simulate is the cluster simulator. It runs the production orchestrator and scheduler in virtual time.
//
// A [World] has the tables of a cluster and a model of everything around the leader: machines that fail or are cut
// off, elections, and tasks that start, stop or crash as a [Behavior] says. [Timing] says how long these take. An
// [Event] changes a world from outside.
//
// Whatever happens is reported as a [Frame]. A real leader reports frames too, so the functions that read them work for
// simulations, recordings and live clusters alike: [Frame.Lines] tells what happened, [Why] explains a placement,
// [Moves] compares two moments, and a [Meter] computes metrics.
//
// The package is pure: equal options and events give equal frames, ids and ties included. Package sim is something
// else: it tests the real daemons on a simulated network.
package simulate
