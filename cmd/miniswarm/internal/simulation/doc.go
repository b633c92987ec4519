// Package simulation has the commands "miniswarm simulate" and "miniswarm record", whose recordings simulate replays.
//
// It turns flags into a scenario and prints the results. The simulator itself is in package simulate, and scenarios and
// recordings are below internal/study.
package simulation
