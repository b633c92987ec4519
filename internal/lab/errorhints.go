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

// The lab's errors end with a hint: a line that tells the user what to do. Several errors share these hints.
const (
	hintPrivileges = "The lab needs root without restrictions: a virtual or real machine, " +
		"or a container started with --privileged."
	hintOverlay = "The lab needs the kernel module overlay, and a --state-dir on a file system such as ext4 or XFS."
	hintModules = "The lab's switch is a virtual network that needs two kernel modules: " +
		"run 'modprobe -a bridge veth', then try again."
	hintNetlink = "If 'ip route' fails too, this kernel or sandbox lacks the networking that the lab needs: " +
		"use a virtual or real machine."
	hintKernel = "This kernel or sandbox lacks a system call that the lab needs: " +
		"use a virtual or real machine with Linux 5.3 or later."
	hintDiskSpace = "Free some disk space for the lab's directory, then try again."
	hintOpenFiles = "Raise the limit of open files with 'ulimit -n', then try again."
)

// hintedError marks an error that already has a hint, so that withHint adds no second one.
type hintedError struct{ error }

func (e hintedError) Unwrap() error { return e.error }

// permissionDenied matches the kernel's errors for a process that lacks privileges. Tools pass them on only as text.
var permissionDenied = regexp.MustCompile(
	`(?i)operation not permitted|permission denied|/sys/\S*: read-only file system`)

// withHint appends a hint to err, unless err is nil, is a cancellation or already has a hint. If privileges, disk
// space, file descriptors or system calls are missing, nothing else helps, so their hint replaces the caller's.
func withHint(err error, hint string) error {
	if _, ok := errors.AsType[hintedError](err); ok || err == nil || errors.Is(err, context.Canceled) {
		return err
	}
	switch own, _, _ := strings.Cut(err.Error(), logIntro); {
	case permissionDenied.MatchString(own):
		hint = hintPrivileges
	case errors.Is(err, syscall.ENOSPC):
		hint = hintDiskSpace
	case errors.Is(err, syscall.EMFILE):
		hint = hintOpenFiles
	case errors.Is(err, syscall.ENOSYS):
		hint = hintKernel
	}
	return hintedError{fmt.Errorf("%w\n%s", err, hint)}
}

// tooSlow is the cancellation cause for a timeout that only a busy machine exceeds.
func tooSlow(limit time.Duration) error {
	return hintedError{fmt.Errorf("%w; this machine may be overloaded, so try again", timeoutCause(limit))}
}

// restartHint is the hint for a host that is in an unexpected state.
func (l *Lab) restartHint(host string) string {
	return fmt.Sprintf("Restart the host: 'miniswarm lab fail %s %s', then 'miniswarm lab start %[1]s %[2]s'.",
		host, flagsOf(l.dir))
}
