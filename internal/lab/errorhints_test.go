package lab

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestMissingSystemCallReplacesTheHint(t *testing.T) {
	err := withHint(fmt.Errorf("signal: %w", syscall.ENOSYS), "Repeat the command.")
	if _, hint, _ := strings.Cut(err.Error(), "\n"); hint != hintKernel {
		t.Errorf("got %q, want the step %q", err, hintKernel)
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
		err := l.withRegistryLog(errors.New("cannot pull"))
		if got := strings.Contains(err.Error(), "registry has exited"); got != want {
			t.Errorf("got %q; want the registry blamed: %v", err, want)
		}
	}
}

func TestRestartIsAdvisedOnlyIfItCanHelp(t *testing.T) {
	self, err := processByPID(os.Getpid())
	if err != nil {
		t.Skip(err)
	}
	for _, c := range []struct {
		host  hostRecord
		cause error
		hint  string
	}{
		{hostRecord{}, syscall.EROFS, "Fix this on the machine"},
		{hostRecord{Init: self}, errExitedAtOnce, "switch to another engine"},
		{hostRecord{Init: self}, errExited, "that the log shows"},
		{hostRecord{Init: self, Engine: self}, errExitedAtOnce, "that the log shows"},
		{hostRecord{Init: self, Engine: self}, errors.New("does not answer"), "Restart the host"},
	} {
		l := &Lab{dir: t.TempDir()}
		c.host.Name = "vm1"
		if err := writeRecord(l.dir, &record{BootID: bootID(), Hosts: []hostRecord{c.host}}); err != nil {
			t.Fatal(err)
		}
		if err := l.withStartHint(c.cause, "vm1"); !strings.Contains(err.Error(), c.hint) {
			t.Errorf("got %q, want the step %q", err, c.hint)
		}
	}
}

func TestFailedCopyLeavesNoHost(t *testing.T) {
	if err := Check(); err != nil {
		t.Skip(err)
	}
	// The lab has no network, so the address of the copy cannot be announced.
	subnet := netip.MustParsePrefix("192.0.2.0/24")
	r := &record{Subnet: subnet, Hosts: []hostRecord{{Name: "vm1", Addr: hostAddr(subnet, 1)}}}
	l := opened(t.TempDir(), r)
	if err := writeRecord(l.dir, r); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Copy(t.Context(), "vm1"); err == nil {
		t.Fatal("the copy succeeded")
	}
	if hosts, err := l.Hosts(); err != nil || len(hosts) != 1 {
		t.Errorf("got %v, %v; want only vm1", hosts, err)
	}
}
