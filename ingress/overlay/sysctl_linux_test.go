package overlay

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/testkit/need"
)

// namespace moves the rest of the test to a new network namespace. The thread is never unlocked, so that the
// namespace ends with the test.
func namespace(t *testing.T) {
	t.Helper()
	need.Root(t)
	runtime.LockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatalf("network namespace: %v", err)
	}
}

func write(t *testing.T, key, value string) {
	t.Helper()
	if err := os.WriteFile(path(key), []byte(value), 0o644); err != nil {
		t.Fatal(err)
	}
}

const all, device = "net/ipv4/conf/all/rp_filter", "net/ipv4/conf/lo/rp_filter"

// The kernel uses the higher of both values. With 1 it drops packets of clients with another route.
func TestReversePathFilterIsNeverStrict(t *testing.T) {
	namespace(t)
	for _, c := range []struct{ all, before, want, after string }{
		{"0", "1", "0", "0"},
		{"1", "1", "0", "2"},
		{"1", "0", "0", "2"},
		{"2", "1", "0", "2"},
		{"0", "0", "2", "0"}, // an administrator has disabled it, and it stays disabled
		{"0", "1", "2", "2"},
		{"0", "2", "2", "2"},
		{"1", "0", "2", "2"},
		{"2", "0", "2", "0"},
	} {
		t.Run(fmt.Sprintf("all %s, device %s, wanted %s", c.all, c.before, c.want), func(t *testing.T) {
			namespace(t)
			write(t, all, c.all)
			write(t, device, c.before)
			s := newSettings("")
			want := plan.Sysctl{Key: device, Value: c.want}
			if err := s.set(want); err != nil {
				t.Fatal(err)
			}
			if got, _ := current(device); got != c.after {
				t.Errorf("set to %s, want %s", got, c.after)
			}
			if !s.fits(want) {
				t.Error("does not fit after it was set")
			}
		})
	}
}

func TestSettingStaysUntilItsValueIsSaved(t *testing.T) {
	namespace(t)
	write(t, device, "1")
	s := newSettings(t.TempDir() + "/missing")
	for range 2 {
		if err := s.set(plan.Sysctl{Key: device, Value: "0"}); err == nil {
			t.Error("no error although the original value cannot be saved")
		}
	}
	if got, _ := current(device); got != "1" {
		t.Errorf("changed to %s", got)
	}
}

func TestAnotherProcessRestoresSettings(t *testing.T) {
	namespace(t)
	dir := t.TempDir()
	write(t, device, "1")
	if err := newSettings(dir).set(plan.Sysctl{Key: device, Value: "0"}); err != nil {
		t.Fatal(err)
	}
	later := newSettings(dir)
	if err := later.set(plan.Sysctl{Key: device, Value: "2"}); err != nil {
		t.Fatal(err)
	}
	if err := later.restoreAll(); err != nil {
		t.Fatal(err)
	}
	if got, _ := current(device); got != "1" {
		t.Errorf("restored to %s, want 1", got)
	}
	if left, _ := os.ReadDir(dir); len(left) != 0 {
		t.Errorf("left behind: %v", left)
	}
	if err := newSettings(dir).set(plan.Sysctl{Key: "net/ipv4/conf/nosuch/rp_filter", Value: "0"}); err == nil {
		t.Error("a setting of a device that does not exist was set")
	}
}

var tableLimits = []string{
	"net/ipv4/neigh/default/gc_thresh3", "net/netfilter/nf_conntrack_max", "net/netfilter/nf_conntrack_buckets",
}

func TestTableLimitIsNeverLowered(t *testing.T) {
	defer func(dir string) { sysctlDir = dir }(sysctlDir)
	sysctlDir = t.TempDir()
	for _, key := range tableLimits {
		if err := os.MkdirAll(filepath.Dir(path(key)), 0o700); err != nil {
			t.Fatal(err)
		}
		limit := plan.Sysctl{Key: key, Value: "131072"}
		for before, want := range map[string]string{"8192": "131072", "262144": "262144"} {
			write(t, key, before)
			s := newSettings(t.TempDir())
			if err := s.set(limit); err != nil {
				t.Fatal(err)
			}
			if err := s.restoreAll(); err != nil {
				t.Fatal(err)
			}
			if got, _ := current(key); got != want || !s.fits(limit) {
				t.Errorf("%s: %s became %s, want %s", key, before, got, want)
			}
		}
	}
}

func TestNamespaceNeedsNoTableLimit(t *testing.T) {
	namespace(t)
	for _, key := range tableLimits {
		have, _ := current(key) // the neighbor limits are missing here
		present, _ := strconv.Atoi(have)
		limit, s := plan.Sysctl{Key: key, Value: strconv.Itoa(present + 1)}, newSettings("")
		if err := s.set(limit); err != nil || !s.fits(limit) {
			t.Errorf("%s: error %v, fits %v", key, err, s.fits(limit))
		}
	}
}
