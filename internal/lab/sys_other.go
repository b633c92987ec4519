//go:build !linux

package lab

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"
)

// These stubs let the package compile on systems other than Linux, where [Check] fails before any of them is called.

const linux = false

func hostAttr() *syscall.SysProcAttr              { return nil }
func detachedAttr() *syscall.SysProcAttr          { return nil }
func groupAttr() *syscall.SysProcAttr             { return nil }
func closeInheritedOnExec()                       {}
func killGroup(int) error                         { return errors.ErrUnsupported }
func signalProcess(process, syscall.Signal) error { return errors.ErrUnsupported }
func tryLock(*os.File) (bool, error)              { return false, errors.ErrUnsupported }
func hideLower(string) error                      { return errors.ErrUnsupported }
func fillFile(string) error                       { return errors.ErrUnsupported }
func shutDownDisk(string, string) error           { return errors.ErrUnsupported }
func openFUSE() (*os.File, error)                 { return nil, errors.ErrUnsupported }
func freezeFilesystem(string, bool) error         { return errors.ErrUnsupported }

func shiftClock(context.Context, process, time.Duration, bool) error { return errors.ErrUnsupported }
func atExec(context.Context, process, func() error) error            { return errors.ErrUnsupported }

const sigTerm, sigKill, sigStop, sigCont syscall.Signal = 15, 9, 19, 18
