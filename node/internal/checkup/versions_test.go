package checkup

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestNodesThatAreTooOldAreNamed(t *testing.T) {
	state := cluster.NewState()
	for _, level := range []cluster.FeatureLevel{1, cluster.MinFeatureLevel - 1, cluster.MinFeatureLevel} {
		n := &cluster.Node{}
		n.ID, n.Description.Hostname = fmt.Sprint(level), fmt.Sprint("vm", level)
		n.Description = cluster.WithFeatureLevel(n.Description, level)
		n.Description.Engine.EngineVersion = "28.5.0"
		state.Restore(n)
	}
	if got := TooOld(state.Snapshot()); len(got) != 1 || !strings.Contains(got[0].Says, "vm8 is older than 0.10") {
		t.Errorf("got %+v", got)
	}
}
