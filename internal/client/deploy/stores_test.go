package deploy

import (
	"errors"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

func TestStoreNotes(t *testing.T) {
	for labels, want := range map[[3]string]string{
		{}:                       "Detected a replicated store, whose members stop one at a time: db1, db2, db3",
		{"etcd", "etcd", "ectd"}: `db3 is the only member of the store "ectd"`,
		{"etcd", "etcd", "etcd"}: "",
		{"off", "off", "off"}:    "",
	} {
		specs := make([]swarm.ServiceSpec, 3)
		for i, name := range []string{"db1", "db2", "db3"} {
			specs[i].Name, specs[i].Labels = name, map[string]string{cluster.LabelStack: "s", cluster.LabelStore: labels[i]}
			specs[i].TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
				Image: "db", Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: name, Target: "/data"}},
			}
		}
		if got, _, _ := strings.Cut(strings.Join(storeNotes(specs), ""), "."); got != want {
			t.Errorf("%q: the note is %q, want %q", labels, got, want)
		}
	}
}

func TestAdviceNamesTheMemberThatFailed(t *testing.T) {
	for reason, want := range map[string]string{
		statuscode.MemberFailed.Text("db1"):          "once db1 works",
		statuscode.MemberLate.Text("db3", "is down"): "once db3 works",
		statuscode.TaskFailed.Text("t1"):             "once db2 works",
	} {
		if err := adviseNotDeployed(t.Context(), errors.New(reason), "db2"); !strings.Contains(err.Error(), want) {
			t.Errorf("%q lacks %q", err, want)
		}
	}
}
