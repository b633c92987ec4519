//go:build unix

package fullbackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// watchdogScript runs the command line $1 beside a watchdog process. A program such as restic takes EOF on its input
// for success, so EOF must never come by accident, not even if this process is killed. The watchdog holds the input
// open as descriptor 4, and reads descriptor 3: at the first line it closes the input, and at the second it exits. If
// descriptor 3 is closed sooner, it kills the process group.
const watchdogScript = `(
	trap '' HUP INT TERM
	{ read -r line <&3 && exec 4>&- && read -r line <&3 || kill -s KILL 0; } </dev/null >/dev/null 2>&1 &
)
exec sh -c "$1" 3<&- 4>&-`

// program is a command line that reads the backup.
type program struct {
	input, watchdog *os.File
	// ended is closed when the program has exited, with err. drained is closed when unread is known.
	ended, drained chan struct{}
	err            error
	unread         int64
	unwatch        func() bool
}

func startProgram(ctx context.Context, line string, stdout, stderr io.Writer) (destination, error) {
	stdin, input, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	orders, watchdog, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, stdin.Close(), input.Close())
	}
	defer orders.Close()
	cmd := exec.Command("sh", "-c", watchdogScript, "sh", line)
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = stdin, stdout, stderr, []*os.File{orders, input}
	// In a new process group without a new session, a program that asks the terminal for a password would be stopped
	// for ever.
	cmd.SysProcAttr, cmd.WaitDelay = &syscall.SysProcAttr{Setsid: true}, time.Second
	if err := cmd.Start(); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot start %q: %w", line, err),
			stdin.Close(), input.Close(), watchdog.Close())
	}
	p := &program{input: input, watchdog: watchdog, ended: make(chan struct{}), drained: make(chan struct{})}
	p.unwatch = context.AfterFunc(ctx, func() { _ = watchdog.Close() })
	go func() {
		defer close(p.drained)
		defer stdin.Close()
		p.err = cmd.Wait()
		close(p.ended)
		p.unread, _ = io.Copy(io.Discard, stdin) // this also ends a write that waits
	}()
	return p, nil
}

func (p *program) Write(data []byte) (int, error) {
	select {
	case <-p.ended:
		return 0, p.failure()
	default:
		return p.input.Write(data)
	}
}

func (p *program) failure() error {
	if p.err != nil {
		return fmt.Errorf("the --to-command process failed: %w", p.err)
	}
	return errors.New("the --to-command process exited before reading the whole backup")
}

func (p *program) keep(bool) (string, error) {
	if _, err := p.watchdog.WriteString("\n"); err != nil {
		return "", fmt.Errorf("the --to-command process was killed: %w", err)
	}
	_ = p.input.Close() // a pipe has nothing to flush
	if <-p.drained; p.err != nil || p.unread > 0 {
		return "", p.failure()
	}
	_, _ = p.watchdog.WriteString("\n") // the program has succeeded, whatever became of the watchdog
	return "the --to-command process", nil
}

func (p *program) discard() {
	p.unwatch()
	_ = p.watchdog.Close()
	<-p.ended
	_ = p.input.Close()
	<-p.drained
}
