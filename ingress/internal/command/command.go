// Package command runs the programs that change and list firewall rules, and functions that try out rules.
package command

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"runtime"
	"strings"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// Output runs a command in the calling thread's network namespace and returns its standard output.
func Output(ctx context.Context, input, name string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stdin = strings.NewReader(input)
	var problem bytes.Buffer
	cmd.Stderr = &problem
	out, err := cmd.Output()
	if err != nil && strings.Contains(problem.String(), "holding the xtables lock") { // its exit code is ambiguous
		err = context.DeadlineExceeded
	}
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(problem.String()))
	}
	return string(out), nil
}

// InNewNamespace calls f on a thread in a new network namespace, and waits. f may move that thread to other namespaces.
func InNewNamespace(f func() error) error {
	run := func() error {
		runtime.LockOSThread() // never unlocked, so no other goroutine gets the thread
		home, err := netns.Get()
		if err != nil {
			return err
		}
		defer home.Close()
		// This may be the main thread, which does not end with its goroutine, and whose namespace /proc/net shows.
		defer netns.Set(home)
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		return f()
	}
	result := make(chan error)
	go func() { result <- run() }()
	return <-result
}
