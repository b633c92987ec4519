package lab

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// This file injects faults that stall a simulated host: freezing it, stopping one of its processes, or limiting its CPU
// time. Each fault is recorded by name in the host's state, so that a later command can undo it.

// hostPaused is the fault of a host that Pause has frozen.
const hostPaused = "paused"

// cgroupMoveTimeout limits moving and freezing the processes of a host.
const cgroupMoveTimeout = 10 * time.Second

// Pause freezes all processes of a host, as a hypervisor does while it moves a virtual machine. The kernel is the
// machine's and goes on: connections stay open without a response.
func (l *Lab) Pause(ctx context.Context, host string) error {
	return l.injectFault(ctx, host, hostPaused, func(ctx context.Context, h hostRecord) error {
		at, unified, err := l.moveToCgroup(ctx, h, "freezer")
		if err != nil {
			return err
		}
		return freeze(ctx, at, unified, true)
	})
}

// The faults of PauseDaemon and PauseEngine.
const (
	daemonPaused = "daemon paused"
	enginePaused = "engine paused"
)

// dropFaultsOfDead removes the faults of processes that have ended. Their successors start without them.
func (h *hostRecord) dropFaultsOfDead() {
	h.Faults = slices.DeleteFunc(slices.Clone(h.Faults), func(f string) bool {
		return f == daemonPaused && !h.Daemon.alive() || f == enginePaused && !h.Engine.alive()
	})
}

// PauseDaemon stops the host's miniswarm daemon with SIGSTOP until Resume. Its sockets still accept connections.
func (l *Lab) PauseDaemon(ctx context.Context, host string) error {
	return l.injectFault(ctx, host, daemonPaused,
		func(_ context.Context, h hostRecord) error { return signalProcess(h.Daemon, sigStop) })
}

// PauseEngine stops the host's dockerd with SIGSTOP until Resume.
func (l *Lab) PauseEngine(ctx context.Context, host string) error {
	return l.injectFault(ctx, host, enginePaused,
		func(_ context.Context, h hostRecord) error { return signalProcess(h.Engine, sigStop) })
}

// cpuPeriod is the period of the CPU quota. A host that has used its quota waits for the next period.
const cpuPeriod = 100 * time.Millisecond

// Starve limits all processes of a host together to a number of CPUs, such as 0.05.
func (l *Lab) Starve(ctx context.Context, host string, cpus float64) error {
	quota := quotaOf(cpus)
	if quota < time.Millisecond {
		return fmt.Errorf("cannot starve %s: a limit of %v CPUs is too low: use at least 0.01", host, cpus)
	}
	const unit = " cpus"
	fault := fmt.Sprintf("%v%s", cpus, unit)
	return l.injectFault(ctx, host, fault, func(ctx context.Context, h hostRecord) error {
		for _, controller := range cpuAccounting() { // so that the node sees how much of the limit is used
			if _, _, err := l.moveToCgroup(ctx, h, controller); err != nil {
				return err
			}
		}
		at, unified, err := l.moveToCgroup(ctx, h, "cpu")
		if err != nil {
			return err
		}
		if inner := l.containersGroup(h); inner != hostGroup(l.dir, h.Name) {
			// The new limit replaces the capacity. cgroup v1 would refuse it below that of a group inside.
			if err := limitCPU(filepath.Join(at, filepath.Base(inner)), unified, 0); err != nil {
				return err
			}
		}
		if err := limitCPU(at, unified, quota); err != nil {
			return err
		}
		earlierLimit := func(f string) bool { return f != fault && strings.HasSuffix(f, unit) }
		return l.updateHost(ctx, host, func(h *hostRecord) { h.Faults = slices.DeleteFunc(h.Faults, earlierLimit) })
	})
}

// Resume ends Pause, PauseDaemon, PauseEngine, Starve, HangDisk, SlowDisk and SetClock.
func (l *Lab) Resume(ctx context.Context, host string) error {
	return l.locked(ctx, host, func() error {
		h, err := l.running(host)
		if err != nil {
			return err
		}
		if err := errors.Join(endFaults(ctx, l.dir, h), l.setCapacity(h), signalProcess(h.Daemon, sigCont),
			signalProcess(h.Engine, sigCont)); err != nil {
			return withHint(fmt.Errorf("cannot resume host %s, so some faults may remain: %w", host, err),
				"Repeat the command.")
		}
		if err := l.updateHost(ctx, host, func(h *hostRecord) {
			h.Faults = slices.DeleteFunc(h.Faults, endsWithResume)
		}); err != nil {
			return notRecorded("host "+host+" is resumed", err)
		}
		if h.Ahead != 0 {
			if err := l.setClock(ctx, host, 0); err != nil {
				return fmt.Errorf("host %s is only partly resumed, because its clock was not reset: %w", host, err)
			}
		}
		return nil
	})
}

// endsWithResume reports whether Resume ends a fault. Fail ends the same ones.
func endsWithResume(fault string) bool { return fault != diskFull }

// injectFault records a fault and then injects it, so that a removal knows what to undo.
func (l *Lab) injectFault(ctx context.Context, host, fault string, do func(context.Context, hostRecord) error) error {
	return l.locked(ctx, host, func() error {
		h, err := l.running(host)
		if err != nil {
			return err
		}
		had := slices.Contains(h.Faults, fault)
		if err := l.updateHost(ctx, host, func(h *hostRecord) {
			if !had {
				h.Faults = append(h.Faults, fault)
			}
		}); err != nil {
			return fmt.Errorf("nothing was done to host %s: %w", host, err)
		}
		trying, cancel := context.WithTimeoutCause(ctx, cgroupMoveTimeout,
			hintedError{fmt.Errorf("%w; run 'miniswarm lab resume %s %s', then try again",
				timeoutCause(cgroupMoveTimeout), host, flagsOf(l.dir))})
		defer cancel()
		if err := do(trying, h); err != nil {
			err = fmt.Errorf("cannot simulate the fault %q on host %s: %w", fault, host, err)
			if had || fault == diskHangs { // the fault may be there in part
				return err
			}
			return errors.Join(err, l.updateHost(ctx, host, func(h *hostRecord) {
				h.Faults = slices.DeleteFunc(h.Faults, func(f string) bool { return f == fault })
			}))
		}
		return nil
	})
}

// endFaults thaws the processes of a host and ends limits and blocked disks, so that the processes run or can be
// killed.
func endFaults(ctx context.Context, dir string, h hostRecord) error {
	errs := []error{unlessMissing(os.Remove(filepath.Join(dir, h.Name, slowFile)))}
	if h.Init.alive() && slices.Contains(h.Faults, diskHangs) {
		errs = append(errs, freezeFilesystem(innerPath(h, filepath.Join(dir, h.Name, stateDir)), false))
	}
	for controller, free := range map[string]func(at string, unified bool) error{
		"freezer": func(at string, unified bool) error { return freeze(ctx, at, unified, false) },
		"cpu":     func(at string, unified bool) error { return limitCPU(at, unified, 0) },
	} {
		root, unified := hierarchy(controller)
		at := filepath.Join(root, hostGroup(dir, h.Name))
		if err := free(at, unified); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// thawContainers resumes the paused containers of a host. With cgroup v1, a frozen process survives SIGKILL, and a
// group stays frozen when its parent is thawed.
func thawContainers(dir string, h hostRecord) error {
	root, unified := hierarchy("freezer")
	if unified {
		return nil
	}
	return filepath.WalkDir(filepath.Join(root, hostGroup(dir, h.Name)), func(at string, d fs.DirEntry, err error) error {
		if err == nil && d.Name() == "freezer.state" {
			var state []byte
			if state, err = os.ReadFile(at); err == nil && string(state) != "THAWED\n" {
				err = os.WriteFile(at, []byte("THAWED"), 0)
			}
		}
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENODEV) { // the container has exited
			return nil
		}
		return err
	})
}

// innerPath returns the machine's path to a file in the mount namespace of a host.
func innerPath(h hostRecord, path string) string {
	return filepath.Join("/proc", strconv.Itoa(h.Init.PID), "root", path)
}

// hierarchy returns the root of a controller's cgroups, and whether all controllers share it (cgroup v2).
func hierarchy(controller string) (root string, unified bool) {
	if _, err := os.Stat(filepath.Join(cgroupRoot, "cgroup.controllers")); err == nil {
		return cgroupRoot, true
	}
	return filepath.Join(cgroupRoot, controller), false
}

// ownGroup is the cgroup of a host's processes that are in no unit, beside those of its containers.
const ownGroup = "host"

// makeCgroup creates the cgroup of a host with ownGroup in it, and returns the host's.
func (l *Lab) makeCgroup(h hostRecord, controller string) (at string, unified bool, err error) {
	root, unified := hierarchy(controller)
	at = filepath.Join(root, hostGroup(l.dir, h.Name))
	if err := os.MkdirAll(filepath.Join(root, l.containersGroup(h), ownGroup), 0o755); err != nil {
		hint := "This needs writable cgroups in " + cgroupRoot + "."
		if errors.Is(err, syscall.EAGAIN) {
			hint = "This machine allows no more cgroups. Raise cgroup.max.descendants or cgroup.max.depth."
		}
		return "", false, withHint(fmt.Errorf("create the cgroup of the host: %w", err), hint)
	}
	if unified && controller != "freezer" { // the freezer is always there
		for _, parent := range []string{root, filepath.Join(root, groupsRoot), filepath.Dir(at), at} {
			control := filepath.Join(parent, "cgroup.subtree_control")
			if err := os.WriteFile(control, []byte("+"+controller), 0); err != nil {
				return "", false, withHint(fmt.Errorf("enable the cgroup controller %s: %w", controller, err),
					"Containers often do not allow that; this limit then needs a virtual or real machine.")
			}
		}
	}
	return at, unified, nil
}

// moveToCgroup moves the processes of a host that are outside its cgroup into one beside those of the containers. It
// returns the group that contains all of them.
func (l *Lab) moveToCgroup(ctx context.Context, h hostRecord, controller string) (at string, unified bool, err error) {
	if at, unified, err = l.makeCgroup(h, controller); err != nil {
		return "", false, err
	}
	root, _ := hierarchy(controller)
	own := filepath.Join(root, l.containersGroup(h), ownGroup)
	if l.opts.small() && (unified || slices.Contains(l.opts.unitControllers(), controller)) {
		return at, unified, nil // they are in their units
	}
	space, err := os.Readlink(filepath.Join("/proc", strconv.Itoa(h.Init.PID), "ns/pid"))
	if err != nil {
		return "", false, err
	}
	in := map[int]bool{}
	// New processes start in the group of their parent, so the loop ends.
	return at, unified, until(ctx, 0, func() (bool, error) {
		settled := true
		for _, pid := range pids() {
			if link, err := os.Readlink(filepath.Join("/proc", strconv.Itoa(pid), "ns/pid")); err != nil ||
				link != space || in[pid] {
				continue
			}
			settled = false
			if err := os.WriteFile(filepath.Join(own, "cgroup.procs"), []byte(strconv.Itoa(pid)), 0); err == nil {
				in[pid] = true // else it has ended, or is tried again
			}
		}
		return settled, nil
	}, func() error { return errors.New("some processes of the host could not be moved to a cgroup") })
}

// freeze freezes or thaws all processes of a group, and waits until the kernel has done so.
func freeze(ctx context.Context, at string, unified, frozen bool) error {
	file, word, state, want := "freezer.state", "THAWED", "freezer.state", "THAWED"
	verb := "resume"
	if frozen {
		word, want, verb = "FROZEN", "FROZEN", "pause"
	}
	if unified {
		file, word, state, want = "cgroup.freeze", "0", "cgroup.events", "frozen 0"
		if frozen {
			word, want = "1", "frozen 1"
		}
	}
	if err := os.WriteFile(filepath.Join(at, file), []byte(word), 0); err != nil {
		return err
	}
	return until(ctx, 5*time.Millisecond, func() (bool, error) {
		now, err := os.ReadFile(filepath.Join(at, state))
		return slices.Contains(strings.Split(strings.TrimSpace(string(now)), "\n"), want), err
	}, func() error { return fmt.Errorf("the processes in cgroup %s did not %s", at, verb) })
}

// limitCPU limits the CPU time of a group in each cpuPeriod; 0 is no limit.
func limitCPU(at string, unified bool, quota time.Duration) error {
	us, period := strconv.FormatInt(quota.Microseconds(), 10), strconv.FormatInt(cpuPeriod.Microseconds(), 10)
	if unified {
		if quota == 0 {
			us = "max"
		}
		return writeSetting(filepath.Join(at, "cpu.max"), us+" "+period)
	}
	if quota == 0 {
		us = "-1"
	}
	if err := os.WriteFile(filepath.Join(at, "cpu.cfs_period_us"), []byte(period), 0); err != nil {
		return err
	}
	err := os.WriteFile(filepath.Join(at, "cpu.cfs_quota_us"), []byte(us), 0)
	if errors.Is(err, syscall.EINVAL) {
		return fmt.Errorf("%w; this kernel refuses a limit below that of a container on the host: "+
			"raise --cpus, or remove the CPU limit of the container's service", err)
	}
	return err
}
