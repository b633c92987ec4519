package main

import (
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
)

// On a terminal, a command's own escape codes arrive, and no others.
func TestEscapeCodesOnATerminal(t *testing.T) {
	t.Setenv("NO_COLOR", "")
	own := regexp.MustCompile(`\x1b\[(\d*[ABKm])|\r`) // up, down, erase the line, color
	for _, line := range []string{"doctor", "service create --name new --restart-condition none fails"} {
		person, terminal := openTerminal(t)
		shown := make(chan string)
		go func() {
			all, _ := io.ReadAll(person) // it ends with an error when the terminal is closed
			shown <- string(all)
		}()
		run(t.Context(), &cmdenv.Env{
			Args:  append([]string{"miniswarm", "--host", serveEscapeCodes(t)}, strings.Fields(line)...),
			Stdin: io.NopCloser(strings.NewReader("")), Stdout: terminal, Stderr: terminal,
		})
		terminal.Close()
		out := <-shown
		if !strings.Contains(out, "\x1b[") {
			t.Errorf("%s does not use the terminal: %q", line, out)
		}
		expectText(t, own.ReplaceAllString(out, ""))
	}
}
