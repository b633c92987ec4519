package cmdenv

import (
	"context"
	"fmt"
	"os"
	"strings"

	"golang.org/x/term"
)

// ReadPassword asks a question on a terminal and returns the answer, which is not shown while it is typed. When ctx
// ends, the terminal shows typed text again. The goroutine that reads from the terminal cannot be stopped; it ends
// with the process.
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
