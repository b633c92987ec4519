package settings

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

func TestEveryRowIsWhole(t *testing.T) {
	seen := map[string]bool{}
	for _, s := range table {
		if s.Name == "" || s.Help == "" || s.Type == "" || howToLabel[s.Scope] == "" {
			t.Errorf("%+v lacks a name, help, type or scope", s)
		}
		if (s.Label == "") == (s.Field == nil) || s.Field != nil && s.Scope != Cluster {
			t.Errorf("%s needs either a label, or a field of the cluster", s.Name)
		}
		if s.Label != "" && !strings.HasPrefix(s.Label, labelPrefix+".") || (s.Type == Choice) != (len(s.Choices) > 1) {
			t.Errorf("%s has the label %q and the choices %q", s.Name, s.Label, s.Choices)
		}
		if s.Default != "" && !s.fits(s.Default) {
			t.Errorf("the default of %s, %q, is not %s", s.Name, s.Default, s.Values())
		}
		if seen[s.Name] || s.Label != "" && seen[s.Label] {
			t.Errorf("%s has the name or label of another setting", s.Name)
		}
		seen[s.Name], seen[s.Label] = true, true
	}
}

func TestDefaultsOfANewCluster(t *testing.T) {
	got := swarm.ClusterInfo{DefaultAddrPool: []string{}, SubnetSize: 20}
	if err := FillDefaults(&got); err != nil {
		t.Fatal(err)
	}
	want := swarm.ClusterInfo{DefaultAddrPool: []string{"10.0.0.0/8"}, SubnetSize: 20, DataPathPort: 4789}
	want.Spec.Orchestration.TaskHistoryRetentionLimit = new(int64(5))
	want.Spec.Raft = swarm.RaftConfig{SnapshotInterval: 10000, KeepOldSnapshots: new(uint64)}
	want.Spec.Dispatcher.HeartbeatPeriod, want.Spec.CAConfig.NodeCertExpiry = time.Second, 90*24*time.Hour
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
}

func TestValues(t *testing.T) {
	for _, test := range []struct {
		setting     *Setting
		value, want string
		valid       bool
	}{
		{Strategy, "", "spread", true},
		{Strategy, " PACK ", "pack", true},
		{Strategy, "binpack", "spread", false},
		{StayWithVolumes, "False", "False", true},
		{StayWithVolumes, "never", "true", false},
		{RebalanceAfter, "90s", "90s", true},
		{RebalanceAfter, "soon", "5m", false},
		{RebalanceAfter, "1ms", "1ms", false},
		{Devices, "ttyUSB0", "ttyUSB0", false},
		{Encrypt, "true", "true", true},
		{Encrypt, "True", "True", false},
		{Socket, "engine", "engine", true},
		{Socket, "Engine", "engine", true},
	} {
		labels := map[string]string{test.setting.Label: test.value}
		got, err := test.setting.Text(labels), Validate(test.setting.Scope, labels)
		if got != test.want || (err == nil) != test.valid {
			t.Errorf("%s=%q reads as %q, with the error %v", test.setting.Name, test.value, got, err)
		}
	}
}

func TestWarnings(t *testing.T) {
	for _, test := range []struct {
		scope       Scope
		label, want string
	}{
		{Service, "miniswarm.schedule", ""},
		{Service, "traefik.enable", ""},
		{Service, "miniswarm", ""},
		{Service, "miniswarms.owner", ""},
		{Service, "miniswarm.shedule", "did you mean miniswarm.schedule?"},
		{Service, "Miniswarm.Schedule", "did you mean miniswarm.schedule?"},
		{Service, "miniswam.schedule", "did you mean miniswarm.schedule?"},
		{Service, "miniswarm.schedule-timezone", "did you mean miniswarm.schedule.timezone?"},
		{Service, "miniswarm.stay_with_volume", "did you mean miniswarm.stay-with-volumes?"},
		{Service, "miniswarm.privileged", "use --container-label"},
		{Container, "miniswarm.device", "did you mean miniswarm.devices?"},
		{Container, "miniswarm.socket", ""},
		{Service, "miniswarm.socket", "use --container-label"},
		{Node, "miniswarm.alow", "did you mean miniswarm.allow?"},
		{Cluster, "miniswarm.colour", "no such setting"},
		{Cluster, "miniswarm." + strings.Repeat("x", 1<<20), "no such setting"},
	} {
		got := strings.Join(Warnings(test.scope, map[string]string{test.label: "x"}), "\n")
		if (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%s label %.40s: got %.200q, want %q", test.scope, test.label, got, test.want)
		}
	}
}
