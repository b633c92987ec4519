// Package systemd queries the state of this machine's systemd units, and formats logs for the journal.
package systemd

import (
	"context"
	"os"
	"os/exec"
	"strconv"
	"strings"
)

// Runs reports whether systemd runs this machine.
func Runs() bool {
	_, err := os.Stat("/run/systemd/system")
	return err == nil
}

// Unit is the state of a unit.
type Unit struct {
	// PID is the main process of a service. After that process exits, PID keeps its value.
	PID int
	// Active says that the unit runs. Restarting says that its process has exited, and will be started again.
	Active, Restarting bool
	// Disabled says that the unit could be enabled to start at boot, and is not.
	Disabled bool
}

// Show returns the state of a unit. It is zero if there is no such unit, or no systemd that responds.
func Show(ctx context.Context, name string) (u Unit) {
	if !Runs() {
		return u
	}
	const properties = "--property=ExecMainPID,ActiveState,SubState,UnitFileState"
	out, _ := exec.CommandContext(ctx, "systemctl", "show", properties, name).Output()
	for line := range strings.FieldsSeq(string(out)) {
		switch key, value, _ := strings.Cut(line, "="); key {
		case "ExecMainPID":
			u.PID, _ = strconv.Atoi(value)
		case "ActiveState":
			u.Active = value == "active"
		case "SubState":
			u.Restarting = value == "auto-restart"
		case "UnitFileState":
			u.Disabled = value == "disabled" || value == "enabled-runtime"
		}
	}
	return u
}

// PoweringOff reports whether systemd is shutting this machine down without starting it again.
func PoweringOff(ctx context.Context) bool { return isStarting(ctx, "poweroff.target", "halt.target") }

// Rebooting reports whether systemd is shutting this machine down to start it again.
func Rebooting(ctx context.Context) bool {
	return isStarting(ctx, "reboot.target", "kexec.target", "soft-reboot.target")
}

func isStarting(ctx context.Context, targets ...string) bool {
	if !Runs() {
		return false
	}
	args := append([]string{"list-jobs", "--no-legend", "--full"}, targets...)
	out, _ := exec.CommandContext(ctx, "systemctl", args...).Output()
	return strings.Contains(string(out), ".target")
}
