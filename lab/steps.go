package lab

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"time"
)

// Next steps that several errors share.
const (
	needsRights = "The lab needs root without restrictions: a virtual or real machine, " +
		"or a container started with --privileged."
	needsOverlay = "The lab needs the kernel module overlay, and a --state-dir on a file system such as ext4 or XFS."
	needsModules = "The lab's switch is a virtual network that needs two kernel modules: " +
		"run 'modprobe -a bridge veth', then try again."
	needsNetlink = "If 'ip route' fails too, this kernel or sandbox lacks the networking that the lab needs: " +
		"use a virtual or real machine."
	needsKernel = "This kernel or sandbox lacks a system call that the lab needs: " +
		"use a virtual or real machine with Linux 5.3 or later."
	needsSpace = "Free some disk space for the lab's directory, then try again."
	needsFiles = "Raise the limit of open files with 'ulimit -n', then try again."
)

// advisedError is an error that says what to do.
type advisedError struct{ error }

func (e advisedError) Unwrap() error { return e.error }

// refusal matches what the kernel says to a process without enough rights. Tools pass it on only as text.
var refusal = regexp.MustCompile(`(?i)operation not permitted|permission denied|/sys/\S*: read-only file system`)

// withStep adds a line that says what to do, unless err is nil or has one. If rights, disk space, file
// descriptors or system calls are missing, no other step helps, so the line says that instead.
func withStep(err error, step string) error {
	if _, ok := errors.AsType[advisedError](err); ok || err == nil || errors.Is(err, context.Canceled) {
		return err
	}
	switch own, _, _ := strings.Cut(err.Error(), logIntro); {
	case refusal.MatchString(own):
		step = needsRights
	case errors.Is(err, syscall.ENOSPC):
		step = needsSpace
	case errors.Is(err, syscall.EMFILE):
		step = needsFiles
	case errors.Is(err, syscall.ENOSYS):
		step = needsKernel
	}
	return advisedError{fmt.Errorf("%w\n%s", err, step)}
}

// tooSlow is the cause of a context whose time limit only a busy machine exceeds.
func tooSlow(limit time.Duration) error {
	return advisedError{fmt.Errorf("%w; this machine may be overloaded, so try again", gaveUp(limit))}
}

// restartStep is the next step for a host that is in an unexpected state.
func (l *Lab) restartStep(host string) string {
	return fmt.Sprintf("Restart the host: 'miniswarm lab fail %s %s', then 'miniswarm lab start %[1]s %[2]s'.",
		host, flagsOf(l.dir))
}
