//go:build linux && !client

package labcmd

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"
)

func TestLabUpNamesItsTimeoutOnce(t *testing.T) {
	expired := errors.New("timed out after 3s")
	const log = "; the last lines of its log:\ndial: context deadline exceeded"
	err := errors.Join(fmt.Errorf("start vm1: %w%s", expired, log), expired, context.DeadlineExceeded)
	if got := timedOutOnce(expired, err).Error(); got != "timed out after 3s: start vm1"+log {
		t.Error(got)
	}
}

func TestLabCutSaysWhichPacketsAreLost(t *testing.T) {
	for want, got := range map[string]string{
		"All packets from vm2 to vm1 are now dropped": lossText("vm2", "vm1", 100),
		"30% of the packets from vm2 are now dropped": lossText("vm2", allHosts, 30),
		"30% of the packets to vm2 are now dropped":   lossText(allHosts, "vm2", 30),
	} {
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestClockText(t *testing.T) {
	for d, want := range map[time.Duration]string{-time.Second: "1s behind", 0: "correct", time.Second: "1s ahead"} {
		if got := clockText(d); got != want {
			t.Errorf("%s: %s", d, got)
		}
	}
}

func TestMemorySpellings(t *testing.T) {
	for _, text := range []string{"1G", "1g", "1GB", "1GiB", "1Gi", "1 GiB", "1024m", "1073741824"} {
		if size, err := parseMemory(text); size != 1<<30 || err != nil {
			t.Errorf("%q: %d, %v", text, size, err)
		}
	}
	for _, text := range []string{"G", "-1G", "much", "1X", "1e30G"} {
		if size, err := parseMemory(text); err == nil {
			t.Errorf("%q: %d", text, size)
		}
	}
}
