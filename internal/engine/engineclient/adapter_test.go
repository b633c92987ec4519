package engineclient

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"

	"github.com/miniswarm/miniswarm/internal/testkit/enginemock"
)

// The engine accepts connections and never responds. A call with a deadline must end at its deadline.
func TestEngineThatHangs(t *testing.T) {
	sock := filepath.Join(t.TempDir(), "engine.sock")
	l, err := net.Listen("unix", sock)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	a, err := Open("unix://" + sock)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	noDeadline, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		_, err := a.Info(noDeadline)
		ended <- err
	}()
	for len(a.negotiating) == 0 {
		time.Sleep(time.Millisecond)
	}
	hurried, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if _, err := a.Networks(hurried, "label", "value"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want a timeout", err)
	}
	asked, enough := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer enough()
	if err := a.Ping(asked); err == nil {
		t.Error("Ping succeeded")
	}
	stop()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want a cancelled call", err)
	}
}

func TestMountsThatNeedANewerEngine(t *testing.T) {
	part := mount.Mount{Type: mount.TypeVolume, Target: "/v", VolumeOptions: &mount.VolumeOptions{Subpath: "part"}}
	special := mount.Mount{
		Type:         mount.TypeTmpfs,
		Target:       "/t",
		TmpfsOptions: &mount.TmpfsOptions{Options: [][]string{{"noexec"}}},
	}
	for _, tt := range []struct {
		m             mount.Mount
		version, want string
	}{
		{part, "1.44", "mount /v: volume-subpath requires API v1.45 or later, the engine of this node has v1.44; " +
			"upgrade its Docker Engine"},
		{part, "1.45", ""},
		{special, "1.45", "mount /t: a tmpfs option requires API v1.46 or later, the engine of this node has v1.45; " +
			"upgrade its Docker Engine"},
		{special, "1.46", ""},
		{
			mount.Mount{Target: "/b", BindOptions: &mount.BindOptions{ReadOnlyForceRecursive: true}}, "1.43",
			"mount /b: bind-recursive=readonly requires API v1.44 or later, the engine of this node has v1.43; " +
				"upgrade its Docker Engine",
		},
		{mount.Mount{Type: mount.TypeVolume, Target: "/v", VolumeOptions: &mount.VolumeOptions{NoCopy: true}}, "1.41", ""},
	} {
		err := checkMounts([]mount.Mount{tt.m}, tt.version)
		if tt.want == "" && err != nil || tt.want != "" && (err == nil || err.Error() != tt.want) {
			t.Errorf("%s on %s: %v", tt.m.Target, tt.version, err)
		}
	}
}

// A node that leaves lists its networks after it has canceled all work. None may appear later.
func TestCanceledCreationOfANetworkIsAwaited(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	engine := enginemock.Start(t, enginemock.Engine29, func(w http.ResponseWriter, _ *http.Request) {
		cancel()
		fmt.Fprintf(w, `{"Warning":"%01000000d","Id":"made"}`, 0) // more than arrives at once
	})
	a, err := Open(engine.Host)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	if id, err := a.CreateNetwork(ctx, "ingress", network.CreateOptions{}); id != "made" {
		t.Errorf("the call ended before the engine had responded: %v", err)
	}
}

func TestStopTellsTheEngineTheGracePeriod(t *testing.T) {
	told := make(chan string, 1)
	engine := enginemock.Start(t, enginemock.Engine29, func(_ http.ResponseWriter, r *http.Request) {
		told <- r.URL.RawQuery
	})
	a, err := Open(engine.Host)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	for want, grace := range map[string]*time.Duration{"": nil, "t=0": new(time.Duration), "t=3600": new(time.Hour)} {
		if err := a.Stop(t.Context(), "c", grace); err != nil {
			t.Fatal(err)
		}
		if got := <-told; got != want {
			t.Errorf("the engine is told %q, want %q", got, want)
		}
	}
}
