package node

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

func TestAddressPoolsAreChecked(t *testing.T) {
	for _, c := range []struct {
		pools []string
		size  uint32
		err   string // "" if the pools are good
	}{
		{nil, 0, ""},
		{[]string{"10.0.0.0/8", "172.16.0.0/12"}, 24, ""},
		{[]string{"10.0.0.0/24"}, 24, ""},
		{[]string{"10.0.0.0/25"}, 24, "Subnet size is too small"},
		{[]string{"10.0.0.1/8"}, 24, "invalid base pool"},
		{[]string{"ten"}, 24, "invalid base pool"},
		{nil, 30, "subnet size is out of range"},
	} {
		err := checkPools(c.pools, c.size)
		if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("pools %v of size %d: %v, want %q", c.pools, c.size, err, c.err)
		}
	}
}

func TestDefaultsOfANewCluster(t *testing.T) {
	withDefaults := func(s swarm.Spec) swarm.Spec {
		c := swarm.ClusterInfo{Spec: s}
		if err := fillDefaults(&c); err != nil {
			t.Fatal(err)
		}
		return c.Spec
	}
	s := withDefaults(swarm.Spec{})
	if s.Name != "default" || *s.Orchestration.TaskHistoryRetentionLimit != 5 ||
		s.Dispatcher.HeartbeatPeriod != time.Second || s.CAConfig.NodeCertExpiry != 90*24*time.Hour {
		t.Errorf("defaults are %+v", s)
	}
	none := int64(0)
	given := swarm.Spec{Orchestration: swarm.OrchestrationConfig{TaskHistoryRetentionLimit: &none}}
	if got := withDefaults(given); *got.Orchestration.TaskHistoryRetentionLimit != 0 {
		t.Error("a history limit of 0 was replaced by the default")
	}
}
