package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// This file runs the programs of a small host, one with Options.Memory or Options.HostCPUs, below the host's cgroup.
// As with systemd, each has a cgroup of its own, with the same CPU weight as a container.

// unit is what systemd would make of a program: the name of its cgroup, and its oom_score_adj on a real host.
type unit struct {
	name     string
	oomScore int
}

var (
	engineUnit     = unit{"docker", -500}
	containerdUnit = unit{"containerd", -999}
	daemonUnit     = unit{"miniswarm", -500}
	loginUnit      = unit{"user", 0}
)

// oomShift is added to every oom_score_adj on a small host, because a negative one needs CAP_SYS_RESOURCE. The kernel
// only compares the scores, so it still kills containers first.
const oomShift = 500

// loginWeight is the CPU weight of commands, in units. On a real host, user.slice weighs as much as all of
// system.slice.
const loginWeight = 8

// small reports whether a limit covers all programs of a host.
func (o Options) small() bool { return o.Memory != 0 || o.HostCPUs != 0 }

// unitControllers returns the controllers in whose hierarchies the units of a small host have cgroups.
func (o Options) unitControllers() (controllers []string) {
	if o.Memory != 0 {
		controllers = append(controllers, "memory")
	}
	if o.HostCPUs != 0 {
		return append(append(controllers, "cpu"), cpuAccounting()...)
	}
	for _, name := range cpuAccounting() {
		if name == "unified" { // it counts memory pressure too
			controllers = append(controllers, name)
		}
	}
	return controllers
}

// makeUnits creates the cgroups of a small host's units.
func (l *Lab) makeUnits(h hostRecord) error {
	if !l.opts.small() {
		return nil
	}
	for _, controller := range l.opts.unitControllers() {
		at, unified, err := l.moveInit(h, controller)
		if err != nil {
			return err
		}
		for _, u := range []unit{engineUnit, containerdUnit, daemonUnit, loginUnit} {
			if err := os.MkdirAll(filepath.Join(at, u.name), 0o755); err != nil {
				return fmt.Errorf("create the cgroup of %s: %w", u.name, err)
			}
		}
		if controller != "cpu" {
			continue
		}
		file, weight := "cpu.shares", 1024
		if unified {
			file, weight = "cpu.weight", 100
		}
		if err := writeNumber(filepath.Join(at, loginUnit.name, file), int64(loginWeight*weight)); err != nil {
			return err
		}
	}
	return nil
}

// unitFiles returns the files through which a process joins a unit.
func (l *Lab) unitFiles(h hostRecord, u unit) (files []string) {
	for _, controller := range l.opts.unitControllers() {
		root, _ := hierarchy(controller)
		files = append(files, filepath.Join(root, hostGroup(l.dir, h.Name), u.name, "cgroup.procs"))
	}
	return files
}

// inUnit returns a command that runs argv in a unit, as the same process.
func (l *Lab) inUnit(h hostRecord, u unit, argv []string) []string {
	if !l.opts.small() {
		return argv
	}
	if u == daemonUnit {
		// Where it may, the daemon lowers its own score, which would undo oomShift for it and for its proxies.
		argv = append([]string{"setpriv", "--bounding-set=-sys_resource", "--inh-caps=-sys_resource", "--"}, argv...)
	}
	// The score cannot go below the one that a service manager has given to the lab's caller.
	const script = `echo "$1" 2>/dev/null >/proc/self/oom_score_adj; shift
		while [ "$1" != -- ]; do echo 0 >"$1" || exit; shift; done; shift; exec "$@"`
	command := []string{"/bin/sh", "-c", script, "sh", strconv.Itoa(max(0, u.oomScore+oomShift))}
	return append(append(append(command, l.unitFiles(h, u)...), "--"), argv...)
}

// separateContainerd moves the containerd that an engine has started into its own unit. Its shims then start there.
func (l *Lab) separateContainerd(h hostRecord) error {
	if !l.opts.small() {
		return nil
	}
	text, err := os.ReadFile(innerPath(h, "/run/docker/containerd/containerd.pid"))
	if errors.Is(err, os.ErrNotExist) { // EngineArgs name another containerd
		return nil
	}
	if err != nil {
		return err
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return fmt.Errorf("read the process id of containerd: %w", err)
	}
	p, err := processInNamespace(h.Init, pid)
	if err != nil {
		return fmt.Errorf("find containerd: %w", err)
	}
	for _, file := range l.unitFiles(h, containerdUnit) {
		if err := writeNumber(file, int64(p.PID)); err != nil {
			return fmt.Errorf("move containerd to its cgroup: %w", err)
		}
	}
	return nil
}
