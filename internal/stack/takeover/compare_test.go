package takeover

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

const password = "hunter2"

var oldDigest, newDigest = "sha256:" + strings.Repeat("a", 64), "sha256:" + strings.Repeat("b", 64)

func force(b *blog)  { b.Force = true }
func early(b *blog)  { b.IsComplete = false }
func pulled(b *blog) { b.db.Digests = []string{"postgres@" + oldDigest} }

func startedWith(file string, envFiles ...string) change {
	return func(b *blog) { b.db.Details.Files, b.db.Details.EnvFiles = []string{file}, envFiles }
}

func reads(files ...string) change {
	return func(b *blog) { b.Input = Input{Files: files, AreDefault: true} }
}

func image(name string, facts Image) change {
	return func(b *blog) {
		b.container("db").Image = name
		b.Services["db"] = Service{ServiceSpec: b.Services["db"].ServiceSpec, Image: facts}
	}
}

func unhealthy(b *blog) {
	d := b.db.Details
	d.ImageConfig.Healthcheck.Test = []string{"CMD", "curl"}
	d.Config = api.ComposeConfig{Healthcheck: d.ImageConfig.Healthcheck, Env: []string{"KEY=" + password, "PIN=12", "E="}}
	d.FailedCheck = &container.HealthcheckResult{ExitCode: 7, Output: "login" + password + " 12 at 127.0.0.1\n"}
	b.container("db").Env = d.Config.Env
}

func check(c container.HealthConfig) change {
	return func(b *blog) { b.container("db").Healthcheck = &c }
}

func writer(nodeID, image string, m api.ComposeMount) change {
	return func(b *blog) {
		b.OtherWriters = []api.ComposeProject{{Name: "old", NodeID: nodeID, Containers: []api.ComposeContainer{
			{Service: "pg", Image: image, Running: true, Mounts: []api.ComposeMount{m}},
		}}}
	}
}

func onBridge(stack string) change {
	return func(b *blog) {
		label := fmt.Sprintf(`{"Networks":[{"Target":"proxy"}],"Project":%q,"Service":"db"}`, stack)
		b.container("db").Labels = map[string]string{cluster.LabelNodeNetworks: label}
	}
}

func TestComparison(t *testing.T) {
	const (
		said = iota
		refusedUnlessForced
		refused
	)
	production := startedWith("/srv/blog/compose.yml", "/srv/blog/my prod.env")
	rows := api.ComposeMount{Source: "blog_rows"}
	noFlag := func(b *blog) { b.Requested, b.Projects = false, nil }
	for name, c := range map[string]struct {
		changes []change
		result  int
		want    string // "" for silence
	}{
		"default files": {changes: []change{startedWith("/srv/blog/compose.yml", "/srv/blog/.env"), reads("compose.yml")}},
		"Compose 1":     {changes: []change{startedWith("./compose.yml"), reads("compose.yml")}},
		"an override": {[]change{production, reads("compose.yml", "compose.override.yml")}, refusedUnlessForced,
			"--take-over -c compose.yml --env-file 'my prod.env' blog"},
		"a file in a subdirectory": {[]change{startedWith("/srv/blog/prod/compose.yml"), reads("compose.yml"),
			func(b *blog) { b.project.Dir = "/srv/blog/prod" }}, refusedUnlessForced, "-c prod/compose.yml blog"},
		"only an env file": {[]change{production, reads("compose.yml")}, refusedUnlessForced, "--take-over --env-file"},
		"a dry run": {[]change{production, func(b *blog) { b.DryRun = true }},
			refusedUnlessForced, "over --dry-run --env"},
		"two reasons": {[]change{unhealthy, writer("1", "postgres", rows)}, refusedUnlessForced, "same image"},
		"a lost tag": {[]change{func(b *blog) { b.db.Details.HasLostTag = true }},
			refusedUnlessForced, "no digest"},
		"chosen files": {changes: []change{production,
			func(b *blog) { b.Input = Input{Files: []string{"stack.yml"}, EnvFiles: []string{"new.env"}} }}},
		"other files long after": {changes: []change{production, reads("compose.yml"), stopped, deployed}},

		"the same digest":   {changes: []change{pulled, image("postgres:17", Image{Digest: oldDigest})}},
		"a kept version":    {changes: []change{pulled, image("postgres", Image{Digest: newDigest, KeepsVersion: true})}},
		"a local image":     {changes: []change{pulled, image("postgres", Image{IsUnavailable: true})}},
		"a built image":     {changes: []change{pulled, image("blog_db", Image{IsBuilt: true})}},
		"before the lookup": {changes: []change{pulled, early}},
		"another tag":       {[]change{pulled, image("postgres:18", Image{})}, said, "postgres:18 instead of postgres"},
		"a moved tag":       {[]change{pulled, image("postgres:latest", Image{Digest: newDigest})}, refused, "pull_policy"},
		"a silent registry": {[]change{pulled}, refusedUnlessForced, "postgres:latest@" + oldDigest},
		"unknown origin":    {[]change{image("postgres", Image{Digest: newDigest})}, refusedUnlessForced, "no digest"},

		"a failing check": {[]change{unhealthy}, refusedUnlessForced, `7: "login*** *** at 127.0.0.1"`},
		"more time": {[]change{unhealthy, check(container.HealthConfig{Timeout: time.Hour})},
			refusedUnlessForced, "health"},
		"a disabled check": {changes: []change{unhealthy, check(container.HealthConfig{Test: []string{"NONE"}})}},

		"a second database":  {[]change{writer("1", "mirror/postgres:16", rows)}, refusedUnlessForced, "volume blog_rows"},
		"without a takeover": {[]change{noFlag, writer("1", "postgres", rows)}, refusedUnlessForced, "project old"},
		"a renamed service": {[]change{renamed, otherServices, func(b *blog) { b.Requested = false }},
			refusedUnlessForced, "same image"},
		"an inner path": {[]change{writer("1", "web", api.ComposeMount{Source: "/srv/blog/data/a"})},
			refusedUnlessForced, "data/a"},
		"an outer path":      {[]change{writer("1", "restic", api.ComposeMount{Source: "/srv"})}, said, "mounts /srv"},
		"a similar path":     {changes: []change{writer("1", "web", api.ComposeMount{Source: "/srv/blog/data2"})}},
		"a reader":           {changes: []change{writer("1", "web", api.ComposeMount{Source: "/srv", ReadOnly: true})}},
		"an excluded node":   {changes: []change{noFlag, twoNodes, constrained, writer("2", "postgres", rows)}},
		"an accepted writer": {changes: []change{noFlag, deployed, writer("1", "postgres", rows)}},

		"a kept name":   {changes: []change{onBridge("blog")}},
		"a lost name":   {[]change{onBridge("new")}, said, "blog-db-1 will not resolve on network proxy"},
		"written files": {[]change{func(b *blog) { b.db.Details.Written = []string{"/data"} }}, said, "to /data"},
		"a slow diff":   {[]change{func(b *blog) { b.db.Details.WrittenError = "late" }}, said, "docker diff blog-db-1"},
		"no details":    {[]change{func(b *blog) { b.db.Details = nil }}, said, "has not reported them"},
		"a new port":    {[]change{func(b *blog) { b.web.Details.Ports = nil }}, said, "ports 80:0 instead of none"},
		"a command":     {[]change{func(b *blog) { b.container("db").Args = []string{password} }}, said, "another command"},
		"scaled":        {[]change{noAnonymous, scaled}, said, "1 replica instead of 2"},
		"one stopped":   {[]change{func(b *blog) { b.web.Running = false }}, said, "1 replica instead of 0"},
		"variables": {[]change{func(b *blog) {
			b.db.Details.ImageConfig.Env = []string{"PATH=/bin", "A=default"}
			b.db.Details.Config.Env = []string{"PATH=/bin", "A=" + password, "B=" + password}
			b.container("db").Env = []string{"C=" + password, "UNSET"}
		}}, said, "variables A (changed), B (removed), C (added)]"},
	} {
		changes := append([]change{flag}, c.changes...)
		p, forced := Decide(newBlog(changes...).Facts), Decide(newBlog(append(changes, force)...).Facts)
		got := fmt.Sprint(errors.Join(p.Refusals...), p.Warnings)
		isSilent := len(p.Refusals)+len(p.Warnings) == 0
		if !strings.Contains(got, c.want) || isSilent != (c.want == "") || strings.Contains(got, password) {
			t.Errorf("%s: got %s, want %q", name, got, c.want)
		}
		if (len(p.Refusals) > 0) != (c.result != said) || (len(forced.Refusals) > 0) != (c.result == refused) {
			t.Errorf("%s: the refusals are %v, and %v with --force", name, p.Refusals, forced.Refusals)
		}
	}
}

func TestWrittenSystemFilesShareOneNote(t *testing.T) {
	b := newBlog(flag)
	b.web.Name = "blog-web-1"
	b.db.Details.Written, b.web.Details.Written = []string{"/etc"}, []string{"/etc/nginx", "/etc/php"}
	got := Decide(b.Facts).Warnings
	if len(got) != 1 || strings.Contains(got[0], "Warning") ||
		!strings.Contains(got[0], "blog-db-1 (/etc), blog-web-1 (/etc/nginx, /etc/php)") {
		t.Errorf("got %q", got)
	}
	b.db.Details.Written = []string{"/etc", "/usr/share/elasticsearch/data"}
	if got := Decide(b.Facts).Warnings; len(got) != 2 || !strings.HasPrefix(got[0], "Warning: container blog-db-1") {
		t.Errorf("with data: got %q", got)
	}
}

func TestWrittenDirectories(t *testing.T) {
	var changes []container.FilesystemChange
	for _, line := range strings.Fields(`C/data A/data/dump.rdb A/notes C/tmp A/tmp/x A/mnt A/mnt/volume C/opt D/opt/old
		C/app A/app/up A/app/up/1 A/app/up/1/a A/app/up/2 A/app/up/2/b A/app/__pycache__ A/app/__pycache__/a A/app/a.pid
		C/var C/var/cache A/var/cache/apt C/var/cache/bind A/var/cache/bind/zone C/sbin A/sbin/docker-init C/etc/passwd`) {
		kind := container.ChangeType(strings.IndexByte("CAD", line[0]))
		changes = append(changes, container.FilesystemChange{Kind: kind, Path: line[1:]})
	}
	want := []string{"/app/up", "/data", "/notes", "/var/cache/bind", "/etc"}
	if got := WrittenDirectories(changes, []string{"/mnt/volume"}); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
