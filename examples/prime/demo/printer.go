package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
)

// Colours of a terminal.
const (
	bold  = "\x1b[1m"
	cyan  = "\x1b[36m"
	green = "\x1b[32m"
	faint = "\x1b[2m"
	plain = "\x1b[0m"
	erase = "\r\x1b[K"
)

// printer prints the demo. On a terminal it uses colours and a status line that is overwritten.
type printer struct {
	file     *os.File
	terminal bool
}

func newPrinter(file *os.File, terminal bool) *printer { return &printer{file, terminal} }

func (t *printer) colour(c, text string) string {
	if !t.terminal {
		return text
	}
	return c + text + plain
}

func (t *printer) step(title, text string) {
	fmt.Fprintf(t.file, "\n%s\n", t.colour(bold, "== "+title))
	if text != "" {
		t.note("%s", text)
	}
}

// note prints an explanation.
func (t *printer) note(format string, args ...any) {
	fmt.Fprintln(t.file, t.colour(faint, fmt.Sprintf(format, args...)))
}

// command prints a command and the host on which it runs.
func (t *printer) command(host, line string) {
	fmt.Fprintf(t.file, "%s %s\n", t.colour(cyan, host+" $"), t.colour(bold, line))
}

// ok prints a successful check.
func (t *printer) ok(format string, args ...any) {
	fmt.Fprintln(t.file, t.colour(green, "   ok  "+fmt.Sprintf(format, args...)))
}

// tell prints a finding.
func (t *printer) tell(f finding) {
	if f.ok {
		t.ok("%s", f.text)
	} else {
		t.note("   %s", f.text)
	}
}

// live prints a status line, which the next one replaces. Without a terminal it prints nothing.
func (t *printer) live(line string) {
	if t.terminal {
		fmt.Fprint(t.file, erase+line)
	}
}

func (t *printer) endLive() {
	if t.terminal {
		fmt.Fprint(t.file, erase)
	}
}

// output returns the writer for a command's output. Without a terminal, repeated lines of progress bars are left out.
// The returned function prints the rest, and returns the whole output.
func (t *printer) output() (io.Writer, func() string) {
	if t.terminal {
		return t.file, func() string { return "" } // the command writes to the terminal directly
	}
	f := &filter{to: t.file}
	return f, f.end
}

// filter drops lines that repeat the progress of the line before.
type filter struct {
	to io.Writer

	mu   sync.Mutex // guards what follows; a command's output and errors may come from two goroutines
	rest []byte
	last string
	all  bytes.Buffer
}

func (f *filter) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rest = append(f.rest, p...)
	for {
		line, rest, ok := bytes.Cut(f.rest, []byte("\n"))
		if !ok {
			return len(p), nil
		}
		f.rest = rest
		if err := f.line(string(line)); err != nil {
			return 0, err
		}
	}
}

func (f *filter) line(line string) error {
	fmt.Fprintln(&f.all, line)
	news := line
	if strings.HasPrefix(line, "verify: Waiting") {
		news = "verify: Waiting"
	}
	if news == f.last && strings.Contains(line, ": ") {
		return nil
	}
	f.last = news
	_, err := fmt.Fprintln(f.to, line)
	return err
}

func (f *filter) end() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.rest) > 0 {
		_ = f.line(string(f.rest))
		f.rest = nil
	}
	return f.all.String()
}
