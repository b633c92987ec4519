// Package engine is the subsystem through which a node uses its Docker Engine. It has no code. Package engineclient
// calls the engine's API and classifies its errors, and package healthcheck configures and interprets health checks.
package engine
