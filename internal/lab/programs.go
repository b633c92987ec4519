package lab

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
)

// This file gives a small host its own copy of the programs that it runs. The kernel charges a page of a file to the
// cgroup that reads it first, so a shared program would neither count as the host's memory nor be evicted with it.

const (
	// programsDir is the directory of the copies, in a host's own.
	programsDir = "bin"
	// realRunc is the name of the copy of runc. runc.sh takes its place.
	realRunc = "runc.real"
)

//go:embed runc.sh
var runcScript []byte

// ownProgram returns the path by which a host runs a program. On a small host, that is a copy with the given name,
// which is replaced if the program has changed.
func (l *Lab) ownProgram(ctx context.Context, h hostRecord, program, name string) (string, error) {
	if !l.opts.small() {
		return program, nil
	}
	want, err := os.Stat(program)
	if err != nil {
		return "", err
	}
	own := l.path(h.Name, programsDir, name)
	if has, err := os.Stat(innerPath(h, own)); err == nil && has.Size() == want.Size() &&
		has.ModTime().Equal(want.ModTime()) {
		return own, nil
	}
	script := `cp --preserve=timestamps "$1" "$2.$$" && mv -f "$2.$$" "$2"`
	if l.opts.EngineOnDisk { // or Fail would leave half a program
		script += ` && sync "$2"`
	}
	command := l.inUnit(h, loginUnit, []string{"/bin/sh", "-c", script, "sh", program, own})
	if _, err := run(ctx, "", "nsenter",
		append([]string{"-t", strconv.Itoa(h.Init.PID), "-m", "-p", "--"}, command...)...); err != nil {
		return "", fmt.Errorf("copy %s to the host: %w", program, err)
	}
	return own, nil
}

// ownMiniswarm is ownProgram for Options.MiniswarmBinary.
func (l *Lab) ownMiniswarm(ctx context.Context, h hostRecord) (string, error) {
	return l.ownProgram(ctx, h, l.opts.MiniswarmBinary, filepath.Base(l.opts.MiniswarmBinary))
}

// isMiniswarm reports whether a command's name stands for Options.MiniswarmBinary.
func (l *Lab) isMiniswarm(name string) bool {
	path, _ := exec.LookPath(name)
	found, err := os.Stat(path)
	if err != nil {
		return false
	}
	binary, err := os.Stat(l.opts.MiniswarmBinary)
	return err == nil && os.SameFile(found, binary)
}

// ownEngine returns the directories in which a host finds its engine's programs before the machine's.
func (l *Lab) ownEngine(ctx context.Context, h hostRecord) (string, error) {
	if !l.opts.small() {
		return h.EngineDir, nil
	}
	for _, name := range []string{"dockerd", "containerd", "containerd-shim-runc-v2", "docker-proxy", "runc"} {
		program := filepath.Join(h.EngineDir, name)
		if _, err := os.Stat(program); err != nil || h.EngineDir == "" {
			if program, err = lookTool(name); err != nil {
				continue // the engine finds it elsewhere, or says that it is missing
			}
		}
		if name == "runc" {
			name = realRunc
		}
		if _, err := l.ownProgram(ctx, h, program, name); err != nil {
			return "", err
		}
	}
	if _, err := l.ownProgram(ctx, h, l.path(runcFile), "runc"); err != nil {
		return "", err
	}
	dirs := l.path(h.Name, programsDir)
	if h.EngineDir != "" {
		dirs += ":" + h.EngineDir
	}
	return dirs, nil
}
