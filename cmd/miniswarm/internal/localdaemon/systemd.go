package localdaemon

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/internal/base/systemd"
)

const (
	unitName = "miniswarm.service"
	// unitPath is where the unit is written if neither a package nor "make install" has installed one.
	unitPath = "/etc/systemd/system/" + unitName

	socketUnitName = "miniswarm.socket"
	socketUnitPath = "/etc/systemd/system/" + socketUnitName
)

//go:embed miniswarm.service
var unit []byte

//go:embed miniswarm.socket
var socketUnit []byte

//go:embed miniswarm-backup.service
var backupUnit []byte

//go:embed miniswarm-backup.timer
var backupTimer []byte

var execStart = regexp.MustCompile(`(?m)^ExecStart=".*" daemon$`)

// withBinary returns a unit with the path of the binary, quoted as systemd needs it.
func withBinary(unit []byte, executable string) []byte {
	quoted := strings.NewReplacer(`\`, `\\`, `"`, `\"`, `%`, `%%`).Replace(executable)
	return bytes.Replace(unit, []byte(`"/usr/bin/miniswarm"`), []byte(`"`+quoted+`"`), 1)
}

// unitText returns the systemd unit for the daemon.
func unitText(executable string) []byte { return withBinary(unit, executable) }

// Units returns the texts of the systemd units for a binary, by their names.
func Units(executable string) map[string][]byte {
	return map[string][]byte{
		unitName: unitText(executable), socketUnitName: socketUnit,
		"miniswarm-backup.service": withBinary(backupUnit, executable), "miniswarm-backup.timer": backupTimer,
	}
}

// isGeneratedUnit reports whether this or an earlier version wrote a unit, and nobody has added to it.
// Stored by 0.10: a unit may lack lines that later releases have added.
func isGeneratedUnit(text []byte) bool {
	known := strings.Split(string(unit), "\n")
	for line := range strings.SplitSeq(string(text), "\n") {
		if !slices.Contains(known, line) && !execStart.MatchString(line) {
			return false
		}
	}
	return execStart.Match(text) // a masked unit is empty
}

func systemctl(ctx context.Context, args ...string) error {
	if out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("run systemctl %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

// StartWithSystemd starts the daemon now and at every boot. It keeps the unit of a package or an administrator.
func StartWithSystemd(ctx context.Context, executable string, stderr io.Writer) error {
	old, err := os.ReadFile(unitPath)
	if isGeneratedUnit(old) || err != nil && systemctl(ctx, "cat", unitName) != nil {
		if err := safefile.Write(unitPath, unitText(executable), 0o644); err != nil {
			return fmt.Errorf("write the systemd unit: %w", err)
		}
		if _, err := os.Lstat(socketUnitPath); err != nil && systemctl(ctx, "cat", socketUnitName) != nil {
			if err := safefile.Write(socketUnitPath, socketUnit, 0o644); err != nil {
				return fmt.Errorf("write the systemd unit of the socket: %w", err)
			}
		}
		if !strings.HasPrefix(executable, "/usr/") && !strings.HasPrefix(executable, "/opt/") {
			fmt.Fprintf(stderr, "Warning: %s runs %s. Do not move or delete that binary: systemd needs it.\n",
				unitPath, executable)
		}
	}
	if err := systemctl(ctx, "daemon-reload"); err != nil {
		return err
	}
	return systemctl(ctx, "enable", "--now", unitName)
}

// EnableAtBoot makes a daemon that runs already start at every boot. It says what it has changed, or could not.
func EnableAtBoot(ctx context.Context, stderr io.Writer) {
	if u := systemd.Show(ctx, unitName); !u.Active || !u.Disabled {
		return
	}
	if systemctl(ctx, "--no-ask-password", "enable", unitName) != nil {
		fmt.Fprintln(stderr, "Warning: the daemon will not start at boot. Run 'sudo systemctl enable miniswarm'.")
		return
	}
	fmt.Fprintln(stderr, "Enabled the systemd service miniswarm: the daemon now starts at every boot.")
}

// AwaitFailure returns when the daemon that systemd has started exits, with its last log line, or when ctx ends.
func AwaitFailure(ctx context.Context) error {
	for retry.Sleep(ctx, 200*time.Millisecond) { // the unit waits a second before it starts the daemon again
		if u := systemd.Show(ctx, unitName); u.Restarting {
			_ = exec.CommandContext(ctx, "journalctl", "--sync").Run() // at worst, the last line is missing
			last, _ := exec.CommandContext(ctx, "journalctl", "--boot", "--quiet", "--lines=5", "--output=cat",
				fmt.Sprint("_PID=", u.PID)).Output()
			return fmt.Errorf("it exited immediately after logging:\n%s", bytes.TrimSpace(last))
		}
	}
	return ctx.Err()
}

// StopWithSystemd stops the daemon's unit, if there is one, and reports whether it was active.
func StopWithSystemd(ctx context.Context) (stopped bool, err error) {
	if !systemd.Runs() || systemctl(ctx, "cat", unitName) != nil {
		return false, nil
	}
	stopped = systemctl(ctx, "is-active", unitName) == nil
	return stopped, systemctl(ctx, "stop", unitName)
}
