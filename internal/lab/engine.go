package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// This file selects the version of Docker Engine that each simulated host runs, and upgrades it on request.

// EnginesDir has a directory for each version of Docker Engine that `scripts/setup.sh engines` has unpacked.
const EnginesDir = "/var/lib/miniswarm-engines"

// EngineVariable names the engine of the labs that tests make, in the form of Options.Engine.
const EngineVariable = "MINISWARM_LAB_ENGINE"

// findEngine returns the directory of an engine's programs. The name is a directory, or a version below EnginesDir. The
// empty name stands for the machine's own engine and stays empty.
func findEngine(name string) (string, error) {
	if name == "" {
		return "", nil
	}
	dirs := []string{name}
	if !strings.Contains(name, "/") {
		dirs = append(dirs, filepath.Join(EnginesDir, name))
	}
	for _, dir := range dirs {
		if info, err := os.Stat(filepath.Join(dir, "dockerd")); err == nil && info.Mode().IsRegular() {
			return filepath.Abs(dir)
		}
	}
	return "", fmt.Errorf("cannot find engine %s: there is no dockerd in %s; `scripts/setup.sh engines` installs "+
		"the engines 20.10, 26.1 and 28.5", name, dirs[len(dirs)-1])
}

// engineCommand returns the beginning of dockerd's command line. dockerd finds containerd and runc by its PATH, so
// the machine's programs stand in for those that the engine's directory lacks.
func engineCommand(dir string, env []string) []string {
	command := append([]string{"env"}, env...)
	if dir != "" {
		command = append(command, "PATH="+dir+":"+searchPath)
	}
	return append(command, "dockerd")
}

// engineVersion returns what an engine's dockerd says of its version. A broken dockerd says why when it is started.
func engineVersion(ctx context.Context, dir string) string {
	out, _ := exec.CommandContext(ctx, dockerdIn(dir), "--version").Output()
	return string(out)
}

// dockerdIn returns the dockerd of an engine's directory, or the machine's for the empty name.
func dockerdIn(dir string) string {
	if dir != "" {
		return filepath.Join(dir, "dockerd")
	}
	path, _ := lookTool("dockerd") // Check has found it
	return path
}

// usesContainerdStore chooses the image store from Engine 28 on as Docker does by itself from 29 on: containerd's,
// unless the engine has data in the classic store, or remaps users, which only the classic store can do.
func usesContainerdStore(version, dataRoot string, args []string) bool {
	var major int
	_, _ = fmt.Sscanf(version, "Docker version %d.", &major) // an unknown engine chooses by itself
	classic, _ := filepath.Glob(filepath.Join(dataRoot, "image", "*", "repositories.json"))
	return major >= 28 && len(classic) == 0 && !slices.ContainsFunc(args, func(arg string) bool {
		return strings.HasPrefix(arg, "--userns-remap") || strings.Contains(arg, "containerd-snapshotter")
	})
}

// brokenEngineHint is the hint for a host whose dockerd does not run at all.
func (l *Lab) brokenEngineHint(h hostRecord) string {
	return fmt.Sprintf("If %s is broken, switch to another engine: 'miniswarm lab start %s --engine VERSION %s'.",
		dockerdIn(h.EngineDir), h.Name, flagsOf(l.dir))
}

// StartWithEngine is Start with another engine, named like Options.Engine, which the host keeps from then on. On a
// running host it does what the upgrade of a package does: the old engine stops, the new one starts on the same data,
// and the miniswarm daemon goes on running.
func (l *Lab) StartWithEngine(ctx context.Context, host, engine string) error {
	dir, err := findEngine(engine)
	if err != nil {
		return err
	}
	h, err := l.host(host)
	if err != nil {
		return err
	}
	if h.EngineDir != dir && h.Engine.alive() {
		if slices.Contains(h.Faults, hostPaused) { // its engine could not exit
			return fmt.Errorf("cannot replace the engine of %s while the host is paused; "+
				"run 'miniswarm lab resume %[1]s %[2]s' first", host, flagsOf(l.dir))
		}
		if err := l.StopEngine(ctx, host); err != nil {
			return err
		}
	}
	if err := l.updateHost(ctx, host, func(h *hostRecord) { h.EngineDir = dir }); err != nil {
		return err
	}
	if err = l.startHost(ctx, host); err == nil || errors.Is(err, ErrUnsupported) {
		return err
	}
	hint := l.restartHint(host)
	if h, err := l.running(host); err == nil && !h.Engine.alive() {
		hint = fmt.Sprintf("To switch to another engine, run 'miniswarm lab start %s --engine VERSION %s'.",
			host, flagsOf(l.dir))
	}
	return withHint(fmt.Errorf("host %s now has engine %q, but did not start: %w", host, engine, err), hint)
}

// findEngines replaces the names of engines in the options by their directories.
func (o *Options) findEngines() (err error) {
	if o.Engine, err = findEngine(o.Engine); err != nil {
		return err
	}
	dirs := map[string]string{}
	for n := 1; n <= o.Nodes; n++ {
		if name, ok := o.HostEngines[hostName(n)]; ok {
			if dirs[hostName(n)], err = findEngine(name); err != nil {
				return err
			}
		}
	}
	for host := range o.HostEngines {
		if _, ok := dirs[host]; !ok {
			return fmt.Errorf("cannot set the engine of host %q: the lab has only vm1 to %s", host, hostName(o.Nodes))
		}
	}
	if len(dirs) > 0 {
		o.HostEngines = dirs
	}
	return nil
}
