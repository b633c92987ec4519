package scheduler

import "github.com/miniswarm/miniswarm/internal/service/statuscode"

// Reasons returns the filters that an explanation names ([Result.Explanation], also in a task's status). Metrics count
// by them.
func Reasons(explanation string) []Filter {
	if !statuscode.NoSuitableNode.In(explanation) {
		return nil
	}
	var out []Filter
	for f := filterNone + 1; f < filterCount; f++ {
		if filterCodes[f].In(explanation) {
			out = append(out, f)
		}
	}
	return out
}
