package takeover

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

func TestOnlyCurrentAndUnusedDataIsRestored(t *testing.T) {
	moved := func(volume string) ReturnRequest {
		return ReturnRequest{Stack: "blog", Moved: map[string]string{volume: "vm2"}}
	}
	b := newBlog(stopped)
	if err := CheckRestore(*b.project, moved("shop_rows")); err != nil {
		t.Error(err)
	}
	if err := CheckRestore(*b.project, moved(hostdata.Name("blog", "/srv/blog/key"))); err != nil {
		t.Errorf("a read-only path cannot move back once it is uploaded: %v", err)
	}
	for _, req := range []ReturnRequest{
		{Remaining: []string{"blog_db"}}, moved("blog_rows"),
		moved(hostdata.Name("blog", "/srv/blog/data")), moved(hostdata.Name("blog", "/srv/blog")),
	} {
		if CheckRestore(*b.project, req) == nil {
			t.Errorf("restored despite %+v", req)
		}
	}
	if b.db.Mounts[1].Lent = true; CheckRestore(*b.project, ReturnRequest{}) == nil {
		t.Error("restored without the anonymous volume")
	}
}

func TestWritesData(t *testing.T) {
	for m, want := range map[api.ComposeMount]bool{
		{Source: "blog_rows", Target: "/data"}:                      true,
		{Source: "blog_rows", Target: "/data", ReadOnly: true}:      false,
		{Source: "/srv/blog/data", Target: "/data"}:                 true,
		{Source: "/srv/blog/nginx.conf", Target: "/etc/nginx.conf"}: false,
		{Source: "/var/run/docker.sock", Target: "/docker.sock"}:    false,
		{Source: "4f1c", Target: "/data", Anonymous: true}:          true,
		{Source: "4f1c", Target: "/tmp", Anonymous: true}:           false,
	} {
		if got := WritesData(api.ComposeContainer{Mounts: []api.ComposeMount{m}}); got != want {
			t.Errorf("%+v: got %t", m, got)
		}
	}
}

func TestAnUnusedWayBackNeedsNoFlag(t *testing.T) {
	restored := func(b *blog) { b.project.RestoredBy = "blog" }
	b := newBlog(stopped, startsAtBoot, noAnonymous, restored)
	if p := Decide(b.Facts); !p.UndoesRestore || len(p.Refusals) > 0 || len(p.Removed) != 1 || !b.db.StartsAtBoot {
		t.Errorf("got %+v", p)
	}
	for i, changes := range [][]change{{noAnonymous}, {restored}, {noAnonymous, restored, guest}} {
		if p := Decide(newBlog(append(changes, stopped, startsAtBoot)...).Facts); len(p.Refusals) == 0 {
			t.Errorf("case %d is not refused", i)
		}
	}
}

func TestAnExternalNetworkIsKeptWithItsGuests(t *testing.T) {
	external := func(b *blog) { b.Networks, b.ExternalNetworks = nil, b.Networks }
	p := Decide(newBlog(flag, guest, external).Facts)
	if len(p.Refusals)+len(p.FreedBridges().Devices) > 0 || len(p.Steps.KeptNetworks) != 1 {
		t.Errorf("got %+v", p)
	}
}

func TestDormantPolicy(t *testing.T) {
	killed, blocked := container.State{ExitCode: 137}, container.State{Error: "port is already allocated"}
	for _, c := range []struct {
		policy container.RestartPolicyMode
		state  container.State
		want   container.RestartPolicyMode
	}{
		{"always", killed, "unless-stopped"},
		{"always", blocked, "no"},
		{"unless-stopped", killed, "unless-stopped"},
		{"unless-stopped", blocked, "no"},
		{"on-failure", container.State{}, "on-failure"},
		{"on-failure", killed, "no"},
		{"no", killed, "no"},
	} {
		if got := DormantPolicy(container.RestartPolicy{Name: c.policy}, c.state); got.Name != c.want {
			t.Errorf("%s with %+v becomes %s, want %s", c.policy, c.state, got.Name, c.want)
		}
	}
}

// 0.9 gave the containers of a restored project "restart: always" back.
func TestHowToStartSaysWhetherContainersStartAtBoot(t *testing.T) {
	for want, b := range map[bool]*blog{true: newBlog(stopped, startsAtBoot), false: newBlog(stopped)} {
		if got := HowToStart(*b.project); strings.Contains(got, "at the next boot") != want {
			t.Errorf("starts at boot: %t; got %q", want, got)
		}
	}
}
