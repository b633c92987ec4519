package lab

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

func TestProgramRunsOnlyIfItsProcessWasSaved(t *testing.T) {
	for _, saveErr := range []error{nil, errors.New("the disk is full")} {
		l := &Lab{children: new(sync.WaitGroup)}
		file := filepath.Join(t.TempDir(), "ran")
		_, err := l.startRecorded(exec.Command("touch", file), func(process) error { return saveErr })
		if !errors.Is(err, saveErr) {
			t.Errorf("got the error %v, want %v", err, saveErr)
		}
		l.children.Wait()
		if _, err := os.Stat(file); (err == nil) != (saveErr == nil) {
			t.Errorf("save returned %v, and the program ran: %v", saveErr, err == nil)
		}
	}
}

// The environment of a process in execve(2) reads as empty, like that of these processes.
func TestRemovalEndsRecordedProcessesWithoutEnvironment(t *testing.T) {
	if os.Getenv(TestVariable) != "1" {
		t.Skipf("set %s=1 to run tests on real hosts", TestVariable)
	}
	start := func() process {
		cmd := exec.CommandContext(t.Context(), "sleep", "600")
		cmd.Env = []string{}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Wait() })
		p, err := processByPID(cmd.Process.Pid)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	dir := t.TempDir()
	r := &record{Name: "lab", BootID: bootID(), Registry: start(), Hosts: []hostRecord{{Name: "vm1", Init: start()}}}
	if err := errors.Join(writeRecord(dir, r), removeAll(t.Context(), dir)); err != nil {
		t.Fatal(err)
	}
	if r.Registry.alive() || r.Hosts[0].Init.alive() {
		t.Errorf("want both ended; the registry runs: %v, the host runs: %v",
			r.Registry.alive(), r.Hosts[0].Init.alive())
	}
}
