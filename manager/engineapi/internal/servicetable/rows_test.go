package servicetable

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

type edit = func(*swarm.ServiceSpec)

func mounts(kind mount.Type, source, target string) edit {
	return func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: kind, Source: source, Target: target}}
	}
}

func label(key, value string) edit { return func(s *swarm.ServiceSpec) { s.Labels[key] = value } }

func replicas(n uint64) edit {
	return func(s *swarm.ServiceSpec) { s.Mode.Replicated = &swarm.ReplicatedService{Replicas: &n} }
}

// preview deploys one service on five nodes. Another one waits for its exit, if it can exit.
func preview(t *testing.T, edits ...edit) api.ServiceRow {
	t.Helper()
	w := simulate.New(simulate.Options{})
	machine := simulate.Machine{Spec: swarm.NodeSpec{Role: swarm.NodeRoleManager}}
	machine.Description.Engine.Labels = map[string]string{
		"miniswarm.feature-level": fmt.Sprint(cluster.CurrentFeatureLevel),
	}
	if err := w.Join(slices.Repeat([]simulate.Machine{machine}, 5)...); err != nil {
		t.Fatal(err)
	}
	spec := swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: "s_app", Labels: map[string]string{cluster.LabelStack: "s"}},
		TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "app"}},
	}
	for _, edit := range edits {
		edit(&spec)
	}
	before := w.Snapshot()
	if err := dryrun.ApplyTo(w, &dryrun.Request{Services: []dryrun.Service{{Spec: spec}}}); err != nil {
		t.Fatal(err)
	}
	dryrun.In(w).Run(func() bool { return true })
	table := Preview(w, before, "s", []string{"s_app"})
	if len(table) != 1 {
		t.Fatalf("the table is %v", table)
	}
	return table[0]
}

func TestDataColumn(t *testing.T) {
	named, anonymous := mounts(mount.TypeVolume, "s_db", "/d"), mounts(mount.TypeVolume, "", "/d")
	host, upload := mounts(mount.TypeBind, "/srv/d", "/d"), cluster.SentSource("f", fmt.Sprintf("sha256:%064d", 0))
	free, excluded := label(cluster.LabelStayWithVolumes, "false"), label(settings.BackupExclude.Label, "/d")
	listed := func(isLarge bool) edit {
		return func(s *swarm.ServiceSpec) {
			s.Labels = hostdata.WithList(s.Labels, []cluster.HostData{{Volume: "s_d", Path: "/srv/d", Large: isLarge}})
		}
	}
	for _, c := range []struct {
		edits     []edit
		want      string
		ambiguous bool
	}{
		{[]edit{named}, "/d: volume s_db, stays on node1, in backups", false},
		{[]edit{named, excluded}, "/d: volume s_db, stays on node1, not in backups", false},
		{[]edit{named, free}, "/d: volume s_db, separate on each node, in backups", false},
		{[]edit{named, replicas(2)}, "/d: volume s_db, separate on each node, in backups", false},
		{[]edit{anonymous}, "/d: anonymous volume, stays on node1, in backups", true},
		{[]edit{anonymous, excluded, label(cluster.LabelStayWithVolumes, "true")},
			"/d: anonymous volume, stays on node1, not in backups", false},
		{[]edit{anonymous, replicas(2)}, "/d: anonymous volume, left behind if its node fails, in backups", false},
		{[]edit{anonymous, free}, "/d: anonymous volume, writes are lost with the container", false},
		{[]edit{mounts(mount.TypeVolume, "", "/tmp")}, "/tmp: anonymous volume, treated as a cache, not in backups", false},
		{[]edit{mounts(mount.TypeBind, upload, "/a.db")}, "/a.db: uploaded file, stays on node1, in backups", true},
		{[]edit{mounts(mount.TypeBind, upload, "/a.conf")},
			"/a.conf: uploaded file, left behind if its node fails, in backups", false},
		{[]edit{host}, "/d: host path /srv/d, separate on each node, not in backups", false},
		{[]edit{host, listed(false)}, "/d: host path /srv/d, separate on each node, in backups", false},
		{[]edit{host, listed(false), func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Mounts[0].ReadOnly = true }},
			"/d: host path /srv/d, read-only, in backups", false},
		{[]edit{host, listed(true)}, "/d: host path /srv/d, separate on each node, in backups", false},
		{[]edit{mounts(mount.TypeBind, "/var/run/docker.sock", "/sock")}, "none declared", false},
	} {
		row := preview(t, c.edits...)
		if strings.Join(row.Data, "\n") != c.want || slices.Contains(row.Notes, waitsNote) != c.ambiguous {
			t.Errorf("got %+v, want %q", row, c.want)
		}
	}
}

func TestADryRunClaimsOnlyTheChecksThatTheFilesShow(t *testing.T) {
	for want, edit := range map[string]edit{
		"-: -":                  replicas(0),
		"node1, node2: unknown": replicas(2),
		"5 nodes: unknown":      replicas(9),
		"node1: HTTP status":    label("miniswarm.domain", "app.test:80"),
		"node1: health check": func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Healthcheck = &container.HealthConfig{Test: []string{"CMD", "true"}}
		},
		"node1: exit code": func(s *swarm.ServiceSpec) {
			s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
		},
	} {
		if row := preview(t, edit); row.Nodes+": "+row.CheckedBy != want || len(row.Notes) > 0 {
			t.Errorf("got %+v, want %q", row, want)
		}
	}
}
