package converge

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/screen"
)

// slowAfter is how long a service may take before the reason is printed, if the output is not a terminal.
const slowAfter = 10 * time.Second

// board is the progress display of a command that waits for several services (a [Rollout]). It prints a permanent line
// for each service when its wait ends. On a terminal, the services that are still open are redrawn below these lines.
type board struct {
	w     Waiter
	quiet bool
	// size returns the rows and columns of the terminal. It is nil for other output.
	size func() (rows, columns uint)

	inPlace   []string           // the rows that the next output replaces
	logged    map[[2]string]bool // the ids and reasons of slow services
	unchanged []string           // the lines of unchanged services, which are held back until the end
}

func newBoard(w Waiter, quiet bool) *board {
	b := &board{w: w, quiet: quiet, logged: make(map[[2]string]bool)}
	if w.Out.IsTerminal() {
		b.size = w.Terminal.GetTtySize
	}
	return b
}

// Write prints lines that stay.
func (b *board) Write(p []byte) (int, error) {
	b.erase()
	return b.w.Out.Write(p)
}

// add prints the headline, which scripts for Docker read. A terminal has the service's line in place instead.
func (b *board) add(f *trackedService) {
	if b.quiet || b.size == nil && f.Done != "" {
		fmt.Fprintln(b, f.Headline)
	}
}

func (b *board) finish(f *trackedService) {
	line := f.Headline
	if f.Done != "" && f.ready {
		line = f.Done + " service " + f.Name
	} else if f.Done != "" || f.Unchanged && f.err != nil {
		line = "Service " + f.Name
	}
	line = strings.TrimSuffix(line+": "+screen.Plain(f.fullStatus()), ": ")
	switch {
	case b.quiet:
	case f.Unchanged && f.ready:
		b.unchanged = append(b.unchanged, line)
	default:
		fmt.Fprintln(b, line)
	}
}

// printUnchanged names the unchanged services, or counts them if they would hide the others.
func (b *board) printUnchanged() {
	const maxNamed = 2
	if len(b.unchanged) > maxNamed {
		fmt.Fprintln(b, len(b.unchanged), "services are unchanged")
	} else if len(b.unchanged) > 0 {
		fmt.Fprintln(b, strings.Join(b.unchanged, "\n"))
	}
	b.unchanged = nil
}

// notice prints a text that stays to standard error.
func (b *board) notice(text string) {
	if text != "" {
		b.erase()
		fmt.Fprintln(b.w.Err, text)
	}
}

// show says how far the services are that the command still waits for.
func (b *board) show(open []*trackedService) {
	switch {
	case b.quiet:
	case b.size != nil:
		b.draw(open)
	default:
		for _, f := range open {
			if time.Since(f.monitor.began) >= slowAfter || f.updateWaits {
				b.log(f)
			}
		}
	}
}

// log prints a slow service's status: at once for a new reason, and rarely for other progress.
func (b *board) log(f *trackedService) {
	const progressInterval = 2 * time.Minute
	_, reason, _ := strings.Cut(strings.Replace(f.status, f.phase, "", 1), "; ")
	if !f.updateWaits { // a replica's details change with each port that it opens
		reason, _, _ = strings.Cut(reason, ":")
	}
	key := [2]string{f.ID, reason}
	isNewReason := reason != "" && !b.logged[key]
	isProgressDue := f.status != f.loggedStatus && time.Since(f.loggedAt) >= progressInterval
	if isNewReason || isProgressDue {
		b.logged[key], f.loggedStatus, f.loggedAt = true, f.status, time.Now()
		b.w.once(waitingLine(f.Name, reason)) // so that a stop which outlasts the rollout is not named again
		fmt.Fprintln(b, waitingLine(f.Name, f.status))
	}
}

func waitingLine(service, status string) string {
	return "Waiting for service " + service + ": " + screen.Plain(status)
}

// draw replaces the rows in place. They must not wrap or scroll away, or the cursor would not find the first again.
func (b *board) draw(open []*trackedService) {
	height, width := b.size()
	if height < 3 || width < 2 { // not known
		height, width = 24, 80
	}
	var rows []string
	for i, f := range open {
		if len(open) >= int(height) && i == int(height)-2 {
			rows = append(rows, screen.Cut(fmt.Sprintf("  and %d more", len(open)-i), int(width)-1))
			break
		}
		rows = append(rows, screen.Cut("  "+f.Name+": "+f.fullStatus(), int(width)-1))
	}
	if !slices.Equal(rows, b.inPlace) {
		b.replace(rows)
	}
}

func (b *board) erase() {
	if len(b.inPlace) > 0 {
		b.replace(nil)
	}
}

func (b *board) replace(rows []string) {
	const upAndClear = "\x1b[A\r\x1b[2K"
	text := strings.Repeat(upAndClear, len(b.inPlace))
	for _, row := range rows {
		text += row + "\n"
	}
	b.inPlace = rows
	_, _ = io.WriteString(b.w.Terminal, text)
}
