//go:build unix

package localdaemon

import "syscall"

func ownSession() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }
func terminate(pid int) error          { return syscall.Kill(pid, syscall.SIGTERM) }
