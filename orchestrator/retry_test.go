package orchestrator

import (
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestARetryIsRecognizedByEitherMark(t *testing.T) {
	at := time.Unix(1e9, 0)
	for name, c := range map[string]struct {
		task cluster.Task
		want bool
	}{
		"an update's task":     {cluster.Task{}, false},
		"marked":               {cluster.Task{Retry: true}, true},
		"stored below level 3": {cluster.Task{AttemptsSince: at}, true},
		"a restart":            {cluster.Task{AttemptsSince: at, StartAfter: at}, false},
	} {
		if got := isRetry(&c.task); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
