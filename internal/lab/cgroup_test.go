package lab

import (
	"errors"
	"io/fs"
	"testing"
)

// With cgroup v2, a host that has only a memory limit has no cpu.max. Its faults must end nevertheless.
func TestMissingControllerIsRecognized(t *testing.T) {
	if err := limitCPU(t.TempDir(), true, 0); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v", err)
	}
}
