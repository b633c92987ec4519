package checkup

import (
	"context"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/health/problems"
)

func TestSlowManagerIsNotStopped(t *testing.T) {
	for err, slow := range map[error]bool{
		context.DeadlineExceeded:                              true,
		&net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}: false,
		&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}:   false,
	} {
		f := Managers([]ManagerResponse{{Addr: "vm2:2377", Err: err}}, "")[0]
		if f.TimedOut != slow || (f.Level == problems.Failure) == slow || strings.Contains(f.Cure, "Start") == slow {
			t.Errorf("%v: %+v", err, f)
		}
	}
	if f := Unreported(&cluster.Node{}, 0, context.DeadlineExceeded); !f.TimedOut {
		t.Errorf("a late report: %+v", f)
	}
}

func TestSlowResponseIsNoClockOffset(t *testing.T) {
	for theirs, want := range map[int64]time.Duration{95: 5 * time.Second, 101: 0, 109: 0, 115: -5 * time.Second} {
		if got := ClockOffset(time.Unix(100, 0), time.Unix(110, 0), time.Unix(theirs, 0)); got != want {
			t.Errorf("at %d: got %s, want %s", theirs, got, want)
		}
	}
}

func TestUnfinishedCheckEndsNoAlert(t *testing.T) {
	snap := snapshot(t, now, cluster.CreateOf(newNode("n1", "vm1", "manager", "ready")))
	for _, timedOut := range []bool{false, true} {
		reports := map[string]problems.Report{"n1": {Findings: []problems.Finding{{Check: "disk", TimedOut: timedOut}}}}
		if unknown := Survey(snap, nil, nil, reports).Unknown(onNode + "n1/disk"); unknown != timedOut {
			t.Errorf("timed out: %v, but unknown: %v", timedOut, unknown)
		}
	}
}
