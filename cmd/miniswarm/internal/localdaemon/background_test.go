package localdaemon

import (
	"math"
	"os"
	"testing"
)

func TestStopAcceptsADaemonThatHasEnded(t *testing.T) {
	if _, err := os.Stat(pidPath); err == nil {
		t.Skip("the test would remove the pid file of this machine's daemon")
	}
	if err := StopInBackground(t.Context(), math.MaxInt32); err != nil { // no process has this id
		t.Error(err)
	}
}
