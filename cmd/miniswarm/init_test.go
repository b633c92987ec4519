package main

import (
	"errors"
	"flag"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// If the daemon was stopped on a machine of a cluster, init starts it again. It does not advise to leave the cluster.
func TestInitAfterTheDaemonWasStopped(t *testing.T) {
	f := startFake(t, t.TempDir())
	cl, err := daemonclient.New(f.host(), version)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for _, member := range []bool{false, true} {
		f.member = member
		var out strings.Builder
		resumed, err := printResumed(t.Context(), &cmdenv.Env{Stdout: &out}, cl)
		if err != nil || resumed != member || strings.Contains(out.String(), "already part of a cluster") != member {
			t.Errorf("part of a cluster: %v; resumed %v, %v, %q", member, resumed, err, out.String())
		}
	}
}

func TestInitRefusesALockThatAResumedClusterLacks(t *testing.T) {
	for _, c := range []struct{ asked, autolock, locked, refused bool }{
		{asked: true, refused: true},
		{asked: true, autolock: true},
		{asked: true, autolock: true, locked: true},
		{},
	} {
		f := startFake(t, t.TempDir())
		f.member, f.spec.EncryptionConfig.AutoLockManagers, f.locked = true, c.autolock, c.locked
		cl, err := daemonclient.New(f.host(), version)
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		flags := flag.NewFlagSet("init", flag.ContinueOnError)
		flags.Bool("autolock", c.asked, "")
		err = confirmAutolock(t.Context(), cli.NewContext(cli.NewApp(), flags, nil), cl)
		if (err != nil) != c.refused || c.refused && !strings.Contains(err.Error(), "update --autolock=true") {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestInitSaysWhatToDoAfterALostConnection(t *testing.T) {
	daemon := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			panic(http.ErrAbortHandler) // closes the connection without a response
		}
	}))
	defer daemon.Close()
	code, _, errs := callAt(t, "tcp://"+daemon.Listener.Addr().String(), "init")
	if code != exitFailed || !strings.Contains(errs, "'miniswarm doctor'") || strings.Contains(errs, "http://") {
		t.Errorf("code %d, %q", code, errs)
	}
}

// Only a cluster whose key may be lost is worth giving up.
func TestUnreadJoinCommand(t *testing.T) {
	cl, err := client.NewClientWithOpts(client.WithHost("unix://" + t.TempDir() + "/d.sock"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	_, noDaemon := cl.SwarmInspect(t.Context())
	for down, cause := range map[bool]error{true: noDaemon, false: errors.New("not ready")} {
		for _, hasNewKey := range []bool{false, true} {
			text := unreadJoinCommand(cause, hasNewKey).Error()
			if strings.Contains(text, "'miniswarm start'") != down ||
				strings.Contains(text, "'miniswarm unlock-key'") != (!down && hasNewKey) ||
				strings.Contains(text, "leave --force") != (down && hasNewKey) {
				t.Errorf("down: %v, new key: %v; %s", down, hasNewKey, text)
			}
		}
	}
}
