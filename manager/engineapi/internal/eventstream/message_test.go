package eventstream

import (
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
)

func TestReportOfBindSourcesIsNoEvent(t *testing.T) {
	var old, n cluster.Node
	old.Description, n.Description = bindsource.With(n.Description, "a"), bindsource.With(n.Description, "b")
	if m, ok := MessageFor(&cluster.Event{Action: cluster.Update, Old: &old, New: &n}, time.Time{}); ok {
		t.Errorf("got %v", m)
	}
}
