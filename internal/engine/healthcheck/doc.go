// Package healthcheck configures the engine's health check of a container and interprets its results.
//
// [WithEarlyChecks] has a new container checked every second, so that it gets traffic sooner. [EarlyFailures] keeps
// those extra checks from failing it sooner. Package docker decides what happens to an unhealthy container.
package healthcheck
