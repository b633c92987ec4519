package main

import (
	"context"
	"errors"
	"fmt"
	"testing"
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

func TestShellWordQuotesOnlyIfNeeded(t *testing.T) {
	for word, want := range map[string]string{
		"/tmp/my-labs": "/tmp/my-labs", "my labs": "'my labs'", "it's": `'it'\''s'`, "": "''",
	} {
		if got := shellWord(word); got != want {
			t.Errorf("%q becomes %s, want %s", word, got, want)
		}
	}
}
