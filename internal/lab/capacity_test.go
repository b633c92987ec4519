package lab_test

import (
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

func TestCapacityOutlastsFaults(t *testing.T) {
	l, ctx := lab.ForTest(t, lab.Options{Nodes: 1, NoDaemon: true, CPUs: 0.5}), t.Context()
	expect := func(when string, errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
		// The limit is that of the group around the host's first process, in either version of cgroups.
		quota := output(t, l, "vm1", "sh", "-c", `cd /sys/fs/cgroup
			cat .$(sed -n 's/^0:://p' /proc/1/cgroup)/../cpu.max 2>/dev/null ||
			cat cpu$(sed -n 's/^[0-9]*:cpu\(,cpuacct\)*://p' /proc/1/cgroup)/../cpu.cfs_quota_us`)
		if strings.Fields(quota)[0] != "50000" {
			t.Errorf("%s the quota is %s", when, quota)
		}
	}
	expect("at first")
	expect("after starving", l.Starve(ctx, "vm1", 0.2), l.Resume(ctx, "vm1"))
	expect("after a reboot", l.Fail(ctx, "vm1"), l.Start(ctx, "vm1"))
}

func TestImpossibleCapacityIsRefused(t *testing.T) {
	for _, cpus := range []float64{-1, 0.001, 1e6, math.NaN()} {
		_, err := lab.Up(t.Context(), lab.Options{NoDaemon: true, CPUs: cpus, StateDir: t.TempDir()}, t.Output())
		if err == nil || !strings.Contains(err.Error(), "CPUs on this machine") {
			t.Errorf("%v CPUs: %v", cpus, err)
		}
	}
}
