//go:build !race

package sim

// raceDetector reports whether the race detector is on: with it each seed takes ten times as long.
const raceDetector = false
