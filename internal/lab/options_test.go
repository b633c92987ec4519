package lab

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestOptions(t *testing.T) {
	for _, tc := range []struct {
		name string
		in   Options
		want string // part of the error; empty for none
	}{
		{"defaults", Options{NoDaemon: true}, ""},
		{"with a daemon", Options{MiniswarmBinary: "bin/miniswarm", Cluster: true}, ""},
		{"no binary", Options{}, "no miniswarm binary"},
		{"cluster without daemon", Options{NoDaemon: true, Cluster: true}, "Cluster and NoDaemon exclude"},
		{"name with a slash", Options{Name: "../x", NoDaemon: true}, "lower-case letters"},
		{"too many hosts", Options{Nodes: 201, NoDaemon: true}, "1 to 200"},
		{"fewer than no hosts", Options{Nodes: -1, NoDaemon: true}, "1 to 200"},
		{"more managers than hosts", Options{Nodes: 2, Managers: 3, NoDaemon: true}, "1 to 2"},
		{"engine without dockerd", Options{Engine: "/dev", NoDaemon: true}, "there is no dockerd in /dev;"},
		{"engine of no host", Options{HostEngines: map[string]string{"vm4": ""}, NoDaemon: true}, "vm1 to vm3"},
		{"socket path too long", Options{StateDir: "/" + strings.Repeat("long", 25), NoDaemon: true},
			"shorter state directory"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got, err := tc.in.complete()
			if tc.want == "" && err != nil || tc.want != "" && (err == nil || !strings.Contains(err.Error(), tc.want)) {
				t.Fatalf("got %v, want %q", err, tc.want)
			}
			if err == nil && (got.Name != "lab" || got.Nodes != 3 || got.Managers != 1 || got.StateDir != DefaultRoot) {
				t.Errorf("defaults: %+v", got)
			}
			if got.MiniswarmBinary != "" && !filepath.IsAbs(got.MiniswarmBinary) {
				t.Errorf("binary %s depends on who asks from where", got.MiniswarmBinary)
			}
		})
	}
}

func TestRecycledPidIsAnotherProcess(t *testing.T) {
	self, err := processByPID(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	if !self.alive() {
		t.Error("this test does not run")
	}
	for _, other := range []process{{}, {PID: self.PID, Start: self.Start + 1}, staleProcess(self)} {
		if other.alive() {
			t.Errorf("%+v is taken for %+v", other, self)
		}
		if err := other.kill(t.Context()); err != nil {
			t.Errorf("killing what is gone: %v", err)
		}
	}
}

func TestRecordOfAnEarlierBoot(t *testing.T) {
	self, err := processByPID(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	r := &record{Name: "x", BootID: bootID(), Registry: self, Owner: self,
		Hosts: []hostRecord{{Name: "vm1", Init: self, Engine: self, Cut: true}}}
	for _, earlier := range []bool{false, true} {
		if earlier {
			r.BootID = "another"
		}
		if err := writeRecord(dir, r); err != nil {
			t.Fatal(err)
		}
		got, err := readRecord(dir)
		if err != nil {
			t.Fatal(err)
		}
		if got.up() == earlier || got.Owner.alive() == earlier || got.Hosts[0].Init.alive() == earlier ||
			got.Hosts[0].Cut == earlier {
			t.Errorf("earlier boot %v: %+v", earlier, got)
		}
		if got.Owner.PID == 0 {
			t.Error("the lab no longer belongs to anybody, and nobody would sweep it")
		}
	}
}

func TestTimeoutIsExplainedInOneLine(t *testing.T) {
	ctx, cancel := context.WithTimeoutCause(t.Context(), 0, timeoutCause(time.Second))
	defer cancel()
	never := func() (bool, error) { return false, nil }
	err := until(ctx, time.Hour, never, func() error { return errors.New("stuck") })
	if want := "stuck: gave up after 1s"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestAddressOfACopyIsTaken(t *testing.T) {
	dir, subnet := t.TempDir(), netip.MustParsePrefix("10.213.0.0/24")
	r := &record{Name: "x", Subnet: subnet, Hosts: []hostRecord{{Name: "vm1", Addr: hostAddr(subnet, 2)}}}
	if err := writeRecord(dir, r); err != nil {
		t.Fatal(err)
	}
	_, err := opened(dir, r).addHost(t.Context(), "")
	if err == nil || !strings.Contains(err.Error(), "'miniswarm lab move vm1 --name ") {
		t.Errorf("got %v", err)
	}
}

// The names of a lab's namespace and cgroups follow from its directory, so it must be the one that Up used.
func TestOpenMakesTheDirectoryAbsolute(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	dir := filepath.Join(root, "labs", "x")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := writeRecord(dir, &record{Name: "x"}); err != nil {
		t.Fatal(err)
	}
	l, err := Open("labs", "x")
	if err != nil {
		t.Fatal(err)
	}
	if l.Dir() != dir {
		t.Errorf("got %s, want %s", l.Dir(), dir)
	}
}

func TestAShortageChoosesTheHint(t *testing.T) {
	for cause, hint := range map[syscall.Errno]string{syscall.ENOSPC: hintDiskSpace, syscall.EMFILE: hintOpenFiles} {
		if err := withHint(cause, "other"); err.Error() != cause.Error()+"\n"+hint {
			t.Errorf("got %q, want the step %q", err, hint)
		}
	}
}

func TestAnErrorGetsOneHint(t *testing.T) {
	for text, hint := range map[string]string{
		"File exists": "first",
		"RTNETLINK answers: Operation not permitted":            hintPrivileges,
		"open /sys/fs/cgroup/x: read-only file system":          hintPrivileges,
		"has exited" + logIntro + "x.log: y: permission denied": "first",
	} {
		cause := errors.New(text)
		err := withHint(withHint(cause, "first"), "second")
		if !errors.Is(err, cause) || err.Error() != text+"\n"+hint {
			t.Errorf("got %q, want the step %q", err, hint)
		}
	}
}
