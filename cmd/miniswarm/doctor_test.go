package main

import (
	"bytes"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/labcmd"
	"github.com/miniswarm/miniswarm/internal/health/problems"
)

// serveDoctor serves the reports of a daemon: its own, and the cluster's unless that is nil.
func serveDoctor(t *testing.T, own problems.Report, all *problems.Cluster) (host string) {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "d.sock")
	ln, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc(
		"GET /miniswarm/doctor", func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(own) },
	)
	mux.HandleFunc("GET /miniswarm/doctor/cluster", func(w http.ResponseWriter, _ *http.Request) {
		if all == nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			_ = json.NewEncoder(w).Encode(map[string]string{"message": "The swarm does not have a leader."})
			return
		}
		_ = json.NewEncoder(w).Encode(all)
	})
	server := &http.Server{Handler: mux}
	go func() { _ = server.Serve(ln) }()
	t.Cleanup(func() { _ = server.Close() })
	return "unix://" + socket
}

func TestDoctorListsProblemsAndSteps(t *testing.T) {
	good, bad := problems.Pass("disk", "10 GiB free"), problems.Warn("clock", "1. Stop it. 2. Set it.", "3 s ahead")
	manager := problems.Report{NodeID: "n1", Role: "manager", Hostname: "vm1", Findings: []problems.Finding{good}}
	worker := problems.Report{NodeID: "n2", Role: "worker", Hostname: "vm2", Findings: []problems.Finding{bad, good}}
	broken := problems.Fail("engine", "start it", "the engine\ndoes not answer")
	healthy := &problems.Cluster{Nodes: []problems.Report{manager}, Findings: []problems.Finding{good}}
	locked := problems.Report{NodeID: "n1", Role: "manager", Hostname: "vm1", Findings: []problems.Finding{
		problems.Fail("swarm", "unlock it", "it is locked"),
	}}
	for _, c := range []struct {
		name  string
		own   problems.Report
		all   *problems.Cluster
		args  []string
		code  int
		shows []string
		hides []string
	}{
		{
			name: "all is well", own: manager, all: healthy,
			shows: []string{"Checked 1 node: 0 failures, 0 warnings, 2 ok"},
			hides: []string{"disk"},
		},
		{
			name: "a note is shown and is no warning", own: manager,
			all:   &problems.Cluster{Findings: []problems.Finding{problems.Note("spare capacity", "db is pinned")}},
			shows: []string{"note      cluster   spare capacity   db is pinned", "0 warnings"},
			hides: []string{"disk"},
		},
		{
			name: "with --all also what is well", own: manager, all: &problems.Cluster{}, args: []string{"--all"},
			shows: []string{"ok        vm1   disk   10 GiB free"},
		},
		{
			name: "a warning on another node", own: manager,
			all: &problems.Cluster{Nodes: []problems.Report{manager, worker}}, code: 1,
			shows: []string{
				"warning   vm2   clock   3 s ahead\n",
				"\nWhat to do:\n  vm2, clock:\n    1. Stop it.\n    2. Set it.\n",
				"Checked 2 nodes: 0 failures, 1 warning, 2 ok",
			},
			hides: []string{"\x1b"},
		},
		{
			name: "with --local only this machine", own: manager, all: &problems.Cluster{Nodes: []problems.Report{worker}},
			args: []string{"--local"}, hides: []string{"vm2"},
		},
		{
			name: "a failure", own: problems.Report{Hostname: "vm1", Findings: []problems.Finding{broken}}, code: 2,
			shows: []string{"failure   vm1   engine   the engine does not answer\n"},
			hides: []string{"cluster"},
		},
		{
			name: "a manager without a leader", own: manager, code: 2,
			shows: []string{"failure   cluster   cluster   the cluster cannot be checked", "does not have a leader"},
			hides: []string{"Error response", "cluster, cluster"},
		},
		{
			name: "a locked manager", own: locked, code: 2,
			shows: []string{"the cluster cannot be checked", "Fix this manager first"},
			hides: []string{"start managers"},
		},
		{
			name: "a worker", own: worker, args: []string{"-a"}, code: 1, shows: []string{"this is a worker"},
		},
		{
			name: "a worker says what it left out", own: problems.Report{Role: "worker", Hostname: "vm2"},
			shows: []string{"the cluster was not checked"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			code, out, errs := call(
				t.Context(),
				append([]string{"--host", serveDoctor(t, c.own, c.all), "doctor"}, c.args...)...)
			if code != c.code || errs != "" {
				t.Errorf("code %d, want %d; %q", code, c.code, errs)
			}
			for _, want := range c.shows {
				if !strings.Contains(out, want) {
					t.Errorf("%q is missing:\n%s", want, out)
				}
			}
			for _, not := range c.hides {
				if strings.Contains(out, not) {
					t.Errorf("%q is there:\n%s", not, out)
				}
			}
		})
	}
}

func TestDoctorPrintsJSON(t *testing.T) {
	own := problems.Report{
		NodeID:   "n1",
		Role:     "manager",
		Findings: []problems.Finding{problems.Warn("clock", "set it", "late")},
	}
	code, out, _ := call(t.Context(), "--host", serveDoctor(t, own, &problems.Cluster{}), "doctor", "--format", "json")
	var up diagnosis
	if err := json.Unmarshal([]byte(out), &up); err != nil || code != 1 || up.Cluster == nil ||
		up.Node.Findings[0].Cure != "set it" {
		t.Errorf("code %d, %v: %s", code, err, out)
	}
}

// If the daemon is not running, doctor says so and checks the machine without it.
func TestDoctorWithoutADaemon(t *testing.T) {
	dir := t.TempDir()
	code, out, errs := call(
		t.Context(), "--host", "unix://"+dir+"/none.sock", "doctor", "--all", "--state-dir", dir, "--engine",
		"unix://"+dir+"/engine.sock",
	)
	if code != 2 || errs != "" {
		t.Errorf("code %d, %q", code, errs)
	}
	for _, want := range []string{
		"/none.sock is not running; the checks", "'miniswarm start'", "free of",
		"writing 4 KiB to disk", "kernel",
		"the Docker Engine at unix://" + dir + "/engine.sock is not responding: Cannot connect to the Docker daemon",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is missing:\n%s", want, out)
		}
	}
}

// If --host is another machine's daemon, doctor does not check this machine instead.
func TestDoctorOfAnotherMachine(t *testing.T) {
	t.Setenv(labcmd.EnvRoot, t.TempDir())
	code, out, _ := call(
		t.Context(), "--host", "unix://"+os.Getenv(labcmd.EnvRoot)+"/lab/vm1/miniswarm.sock", "doctor", "--all",
	)
	if code != 2 || !strings.Contains(out, "of the lab host vm1 cannot be reached; nothing was checked") ||
		!strings.Contains(out, "'miniswarm lab start vm1'") ||
		!strings.Contains(out, "Checked 0 nodes: 1 failure, 0 warnings, 0 ok") ||
		strings.Contains(out, "kernel") {
		t.Errorf("code %d:\n%s", code, out)
	}
}

// A frozen daemon accepts connections and does not respond.
func TestDoctorWithAHangingDaemon(t *testing.T) {
	dir := t.TempDir()
	ln, err := net.Listen("unix", filepath.Join(dir, "d.sock"))
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	var out, errs bytes.Buffer
	code := run(t.Context(), &cmdenv.Env{
		Args: []string{"miniswarm", "--host", "unix://" + dir + "/d.sock", "doctor", "--all",
			"--state-dir", dir, "--engine", "unix://" + dir + "/engine.sock"},
		Stdout: &out, Stderr: &errs, PingTimeout: 10 * time.Millisecond,
	})
	if code != 2 || errs.Len() > 0 {
		t.Errorf("code %d, %q", code, errs.String())
	}
	for _, want := range []string{
		"accepts connections but is not responding (waited 10ms)", "'systemctl restart miniswarm'", "free of", "kernel",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing:\n%s", want, out.String())
		}
	}
}

// The advice for a frozen daemon of another machine is not about this machine.
func TestDoctorWithAHangingDaemonOfAnotherMachine(t *testing.T) {
	dir, err := os.MkdirTemp("", "msw") // a unix socket's path must be short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	t.Setenv(labcmd.EnvRoot, dir)
	hostDir := filepath.Join(dir, "b", "vm1")
	if err := os.MkdirAll(hostDir, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ network, address, want string }{
		{"tcp", "127.0.0.1:0", "on that machine"},
		{"unix", filepath.Join(hostDir, "d.sock"), "'miniswarm lab resume vm1 --name b'"},
	} {
		t.Run(c.network, func(t *testing.T) {
			ln, err := net.Listen(c.network, c.address)
			if err != nil {
				t.Fatal(err)
			}
			defer ln.Close()
			var out bytes.Buffer
			code := run(t.Context(), &cmdenv.Env{
				Args:   []string{"miniswarm", "--host", c.network + "://" + ln.Addr().String(), "doctor", "--all"},
				Stdout: &out, Stderr: &out, PingTimeout: 10 * time.Millisecond,
			})
			text := out.String()
			if code != 2 || !strings.Contains(text, c.want) || !strings.Contains(text, "Checked 0 nodes") {
				t.Errorf("code %d:\n%s", code, text)
			}
		})
	}
}
