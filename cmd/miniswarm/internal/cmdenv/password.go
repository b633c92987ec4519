package cmdenv

import (
	"context"
	"fmt"
	"os"
	"strings"

	"golang.org/x/term"
)

// ReadPassword shows a prompt on a terminal and reads a line with echo turned off. When ctx ends, it restores the echo.
// The goroutine that reads from the terminal cannot be stopped; it ends with the process.
func ReadPassword(ctx context.Context, e *Env, terminal *os.File, question string) (string, error) {
	fd := int(terminal.Fd())
	before, err := term.GetState(fd)
	if err != nil {
		return "", err
	}
	fmt.Fprint(e.Stderr, question)
	defer fmt.Fprintln(e.Stderr)
	type line struct {
		text []byte
		err  error
	}
	typed := make(chan line, 1)
	go func() {
		text, err := term.ReadPassword(fd)
		typed <- line{text, err}
	}()
	select {
	case l := <-typed:
		return strings.TrimSpace(string(l.text)), l.err
	case <-ctx.Done():
		_ = term.Restore(fd, before)
		return "", ctx.Err()
	}
}
