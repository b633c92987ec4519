//go:build unix

package daemonclient

import (
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"

	"github.com/docker/cli/cli/connhelper/ssh"
)

// This file implements SSH connection sharing. A login is one authenticated SSH connection, and the master is the ssh
// process that holds it open for the others.

// sharedLogins has a sharedLogin for each host that this process has dialed.
var sharedLogins sync.Map

// sharedLogin lets all connections to a host use one login, with OpenSSH's ControlMaster. The first ssh becomes the
// master, and so does the next one after the login was lost. Beyond sshd's MaxSessions, ssh logs in again by itself.
type sharedLogin struct {
	once  sync.Once
	flags []string
	// cleaner is never waited for. This reference keeps its input open until the process ends.
	cleaner *exec.Cmd
}

// cleanUp is a shell script that stops the master in the directory $1 when the script's stdin closes, so also after
// this process was killed. The directory is renamed first, so that an ssh that is still logging in cannot become a
// master afterwards.
const cleanUp = `read -r line; mv "$1" "$1.ended"; ssh -F /dev/null -S "$1.ended/s" -O exit host; rm -rf "$1.ended"`

// sharingFlags returns the flags of ssh that share the login to host. Without any, each connection works on its own.
func sharingFlags(host string) []string {
	stored, _ := sharedLogins.LoadOrStore(host, &sharedLogin{})
	login := stored.(*sharedLogin)
	login.once.Do(func() { login.prepare(host) })
	return login.flags
}

func (l *sharedLogin) prepare(host string) {
	spec, err := ssh.ParseURL(host)
	if err != nil {
		return
	}
	// This prints the version and the settings, and does not connect. In WSL, ssh may be that of Windows.
	printed, err := exec.Command("ssh", append([]string{"-v", "-G"}, spec.Args()...)...).CombinedOutput()
	if err != nil || strings.Contains(string(printed), "OpenSSH_for_Windows") {
		return
	}
	settings := make(map[string]string)
	for line := range strings.Lines(string(printed)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		settings[name] = value
	}
	if path := settings["controlpath"]; path != "" {
		// The user's settings hold, unless they make a master that would end with its first connection.
		_, err := os.Stat(path)
		if err == nil || settings["controlmaster"] == "false" || settings["controlpersist"] != "no" {
			return
		}
	}
	// Not TMPDIR: it may have characters that ssh expands, and on macOS ssh leaves 86 bytes for a socket's path.
	dir, err := os.MkdirTemp("/tmp", "miniswarm-ssh-")
	if err != nil {
		return
	}
	l.cleaner = exec.Command("/bin/sh", "-c", cleanUp, "sh", dir)
	l.cleaner.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // signals to the process group must not reach it
	if _, err := l.cleaner.StdinPipe(); err != nil || l.cleaner.Start() != nil {
		_ = os.Remove(dir)
		return
	}
	// The time only ends a master whose cleaner was killed.
	l.flags = []string{"-S", dir + "/s", "-o", "ControlMaster=auto", "-o", "ControlPersist=30m"}
	if settings["serveraliveinterval"] == "0" { // or else new connections would wait for ever on a login that is lost
		l.flags = append(l.flags, "-o", "ServerAliveInterval=15")
	}
}
