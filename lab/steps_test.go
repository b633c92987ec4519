package lab

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestMissingSystemCallReplacesTheStep(t *testing.T) {
	err := withStep(fmt.Errorf("signal: %w", syscall.ENOSYS), "Repeat the command.")
	if _, step, _ := strings.Cut(err.Error(), "\n"); step != needsKernel {
		t.Errorf("got %q, want the step %q", err, needsKernel)
	}
}

func TestRegistryIsBlamedOnlyIfItHasExited(t *testing.T) {
	self, err := processByPID(os.Getpid())
	if err != nil {
		t.Skip(err)
	}
	for registry, want := range map[process]bool{self: false, staleProcess(self): true} {
		l := &Lab{dir: t.TempDir()}
		if err := writeRecord(l.dir, &record{BootID: bootID(), Registry: registry}); err != nil {
			t.Fatal(err)
		}
		err := l.blameRegistry(errors.New("cannot pull"))
		if got := strings.Contains(err.Error(), "registry has exited"); got != want {
			t.Errorf("got %q; want the registry blamed: %v", err, want)
		}
	}
}
