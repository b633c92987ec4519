package dataplane

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

func TestAHoldAffectsClientsUntilTheirNextSYN(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(1e9+second, 0) }
	table := []protocol.MeshService{{ServiceID: "db", Hold: true, Networks: []protocol.MeshNetwork{{NetworkID: "back"}}}}
	var s Syncer
	s.holdLog.record(table, []string{"db"}, at(10))
	s.holdLog.record(table, []string{"db"}, at(20))
	s.holdLog.record(table, nil, at(30))
	for _, c := range []struct {
		service, network    string
		from                int64
		anywhere, onNetwork bool
	}{
		{"web", "back", 7, false, false},
		{"web", "back", 9, true, true},
		{"web", "back", 50, true, true},
		{"web", "back", 51, false, false},
		{"web", "front", 20, true, false},
		{"db", "back", 20, false, false},
	} {
		task := &cluster.Task{}
		task.ServiceID = c.service
		task.NetworksAttachments = []swarm.NetworkAttachment{{Network: swarm.Network{ID: c.network}}}
		if anywhere, onNetwork := s.Held(task, at(c.from), at(c.from+2)); anywhere != c.anywhere || onNetwork != c.onNetwork {
			t.Errorf("%+v: got %t, %t", c, anywhere, onNetwork)
		}
	}
	if s.holdLog.record(table, nil, at(31).Add(holdMemory)); len(s.holdLog) > 0 {
		t.Errorf("the log keeps %v", s.holdLog)
	}
}
