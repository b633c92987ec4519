package usage

import (
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/clockstep"
)

func TestSamplesAreDatedByTheCorrectedClock(t *testing.T) {
	start := time.Now()
	h := NewHistory(clockstep.By(t, start, 2400*time.Hour))
	now := start.Add(time.Minute)
	h.add(h.nodes, "n", now, row{})
	if got := h.Node("n", start); len(got) != 1 || got[0].Time.Unix() != now.Unix() {
		t.Errorf("at %v, the samples are %+v", now, got)
	}
}
