package main

import (
	"testing"

	"github.com/miniswarm/miniswarm/examples/prime/load/loadgen"
)

func TestSecondsToFullService(t *testing.T) {
	// Each second has all responses (#), none (.), or all and a failure (x).
	second := map[rune]loadgen.Live{
		'#': {RequestsPerSecond: 100}, '.': {}, 'x': {RequestsPerSecond: 101, FailuresPerSecond: 1},
	}
	const never = -1
	for text, want := range map[string]int{
		"#######": 0, "...#####": 3, "######x#####": 7, "######.#": never, "####": never,
	} {
		var seconds []loadgen.Live
		for _, c := range text {
			seconds = append(seconds, second[c])
		}
		if got, ok := secondsToFullService(seconds, 100); ok != (want != never) || ok && got != want {
			t.Errorf("%s: %d, %t; want %d", text, got, ok, want)
		}
	}
}
