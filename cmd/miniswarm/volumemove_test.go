package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// serveMove serves a daemon that begins a move of the volume data. state responds to the nth request for it; nil stands
// for an election. A change of a node fails the test. With plans, it is a drain that begins those, and may finish.
func serveMove(t *testing.T, state func(n int) *api.Transfer, plans ...api.TransferPlan) (host string) {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "d.sock")
	ln, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	var asked atomic.Int32
	volumes := []string{"data"}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var response any = map[string]string{"ID": "vm1"}
		switch path := r.URL.Path; {
		case plans != nil && r.Method == http.MethodPost:
			if asked.Load() == 0 {
				response = api.TransferPlans{Plans: plans}
			}
		case strings.HasSuffix(path, "/move"), strings.HasSuffix(path, "/move-volumes"):
			response = api.TransferPlans{Plans: []api.TransferPlan{
				{ID: "t", Kind: cluster.TransferMove, Volumes: volumes, From: "vm1", To: "vm2"},
			}}
		case path == api.InspectTransfer.Path("t"):
			s := state(int(asked.Add(1)))
			if response = s; s == nil {
				http.Error(w, "no leader", http.StatusServiceUnavailable)
				return
			}
			s.Kind, s.Volumes, s.From, s.To = cluster.TransferMove, volumes, "vm1", "vm2"
		case strings.HasSuffix(path, "/update"):
			t.Errorf("the command sent %s", path)
		}
		_ = json.NewEncoder(w).Encode(response)
	})}
	go func() { _ = server.Serve(ln) }()
	t.Cleanup(func() { _ = server.Close() })
	return "unix://" + socket
}

func TestVolumeMoveSucceedsOnlyWhenTheReplicasRun(t *testing.T) {
	ended := func(why string, r api.CarriedReplica) *api.Transfer {
		r.Name = "db.1"
		return &api.Transfer{Ended: true, Error: why, Replicas: []api.CarriedReplica{r}}
	}
	runs := api.CarriedReplica{Running: true, Away: 1500 * time.Millisecond}
	const move, drain = "volume move data vm2", "node update --availability drain --move-volumes vm1"
	for _, c := range []struct {
		command string
		states  []*api.Transfer // Ctrl-C comes after the last
		code    int
		want    []string
	}{
		{move, []*api.Transfer{nil, ended("", api.CarriedReplica{}), ended("", runs)}, 0,
			[]string{"db.1 runs on vm2; downtime was 1.5 s", "volume rm --outdated data --node vm1"}},
		{move, []*api.Transfer{ended("", api.CarriedReplica{Stuck: true, Problem: "exit 1"})}, exitFailed,
			[]string{"is now on vm2", "db.1 does not run on vm2: exit 1", "service ps db'"}},
		{move, []*api.Transfer{ended("vm2 is down", runs)}, exitFailed,
			[]string{"failed: vm2 is down", "stays on vm1", "db.1 runs on vm1"}},
		{move, nil, exitInterrupted, []string{"continues", "volume move data --cancel"}},
		{drain, []*api.Transfer{ended("vm2 is down", runs)}, exitFailed, []string{"vm1 was not drained"}},
		{drain, nil, exitInterrupted, []string{"continues", "vm1 was not drained"}},
		{"node update --move-volumes vm1", nil, exitFailed, []string{"needs --availability drain"}},
	} {
		ctx, interrupt := context.WithCancel(t.Context())
		host := serveMove(t, func(n int) *api.Transfer {
			if n > len(c.states) {
				interrupt()
				return nil
			}
			return c.states[n-1]
		})
		code, out, errs := call(ctx, append([]string{"--host", host}, strings.Fields(c.command)...)...)
		for _, want := range c.want {
			if code != c.code || !strings.Contains(out+errs, want) {
				t.Errorf("%s: code %d, want %d and %q:\n%s%s", c.command, code, c.code, want, out, errs)
			}
		}
		interrupt()
	}
}

func TestADrainOfTenStacksFitsOnOneScreen(t *testing.T) {
	var plans []api.TransferPlan
	for i := range 30 {
		plans = append(plans, api.TransferPlan{
			ID: "t", Volumes: []string{"data", "wal"}, Replicas: []string{fmt.Sprintf("stack%d_db%d.1", i/3, i%3)},
		})
	}
	for _, failure := range []string{"", "vm2 is full"} {
		host := serveMove(t, func(n int) *api.Transfer {
			early := map[int]*api.Transfer{1: {}, 2: {Waiting: "a job"}, 4: {Ended: true, Error: failure}}
			early[5] = &api.Transfer{Ended: true, Replicas: []api.CarriedReplica{{Name: "slow.1", Running: true, Away: 1}}}
			return cmp.Or(early[n], &api.Transfer{Ended: true, Replicas: []api.CarriedReplica{{Running: true}}})
		}, plans...)
		code, out, errs := call(t.Context(), "--host", host, "node", "update", "--availability=drain", "--move-volumes",
			"--wait=false", "vm1")
		t.Log(out + errs)
		rows := len(regexp.MustCompile(`.{1,80}\n?|\n`).FindAllString(out+errs, -1))
		if rows > 24 || strings.Count(out, " to vm2 (") != 10 || (code == 0) != (failure == "") {
			t.Errorf("code %d; want progress in 24 lines", code)
		}
		if !strings.Contains(out, "vm1\nstack0_db0.1: waiting: a job") || !strings.Contains(errs, failure) {
			t.Error("want only the step that waits, and the failure")
		}
		for i, plan := range plans {
			if hasFailed := i == 1 && failure != ""; strings.Contains(out, plan.Replicas[0]+" to vm2") == hasFailed {
				t.Errorf("want %s listed as moved, unless it has failed", plan.Replicas[0])
			}
		}
		if !strings.Contains(out, "for slow.1.") {
			t.Error("want the replica with the longest downtime")
		}
	}
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	host := serveMove(t, func(int) *api.Transfer { interrupt(); return nil }, plans...)
	_, _, errs := call(ctx, "--host", host, "node", "update", "--availability=drain", "--move-volumes", "vm1")
	if strings.Count(errs, "Stopped waiting") != 1 {
		t.Errorf("want one message after Ctrl-C:\n%s", errs)
	}
}

func TestVolumeMoveAndCopyRefuseWrongFlags(t *testing.T) {
	for command, want := range map[string]string{
		"volume move data vm2 --force":                   "only applies to --from-copy",
		"volume move data":                               "requires 2 arguments",
		"volume move .. vm2":                             "not a valid volume name",
		"volume copy data vm2 --schedule-timezone UTC":   "needs --schedule",
		"volume copy data vm2 --max-pause 0s":            "more than 0",
		"volume move data vm2 --from vm1 --from-copy -d": "does not apply",
	} {
		args := append([]string{"--host", serveMove(t, nil)}, strings.Fields(command)...)
		if code, _, errs := call(t.Context(), args...); code == 0 || !strings.Contains(errs, want) {
			t.Errorf("%s: code %d, %q; want %q", command, code, errs, want)
		}
	}
}
