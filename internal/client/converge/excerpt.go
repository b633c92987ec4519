package converge

import (
	"regexp"
	"slices"
)

// When a task fails, the CLI quotes a few lines of its container's log. This file chooses them: the last messages, then
// lines that look like errors and their neighbors. It skips repetitions, and avoids stack frames and shutdown messages.

const (
	// excerptLines is how many lines of a program's output a report has. finalLines of them are from its end, because a
	// program may word its last error in any way.
	excerptLines = 10
	finalLines   = 3
	// gap stands for lines that an excerpt leaves out.
	gap = "..."
)

var (
	errorLine = regexp.MustCompile(`(?i)error|exception|fatal|panic|\b(emerg|crit|fail|cannot|can't|could not|unable|` +
		`invalid|unknown|unrecogni|denied|refused|missing|not found|no such|bad )`)
	// usageLine begins the help text that follows an error about the command line.
	usageLine = regexp.MustCompile(`(?i)^\s*usage\b`)
	// stackFrame matches the frames of Java, Node.js, .NET, Python, Ruby, PHP and Go.
	stackFrame = regexp.MustCompile(`^\s+(at |from |File "|\.\.\. \d+ |[~^]+$|\S+\.go:\d)|^#\d+ |^[\w./*()-]+\(.*\)$`)
	// shutdownLine matches what a program writes because the cluster stops it.
	shutdownLine = regexp.MustCompile(`(?i)\b(sig(term|quit|chld)|signal 15|shut(ting)? ?down|stopp(ing|ed)|` +
		`terminating|exiting|exited with code 0)\b`)
	number = regexp.MustCompile(`\d+`)
)

// withoutNumbers makes texts equal that differ only in times, addresses and counters.
func withoutNumbers(text string) string { return number.ReplaceAllString(text, "") }

// excerpt returns the lines of a program's output that most likely explain a failure, in their order.
func excerpt(lines []string) (chosen []string) {
	if len(lines) <= excerptLines {
		return lines
	}
	var distinct, messages, complaints, neighbors []int // indexes, the last line first
	seen := make(map[string]bool)
	for i, line := range slices.Backward(lines) {
		shape := withoutNumbers(line)
		if seen[shape] {
			continue
		}
		seen[shape] = true
		distinct = append(distinct, i)
		switch {
		case stackFrame.MatchString(line):
		case errorLine.MatchString(line), i+1 < len(lines) && usageLine.MatchString(lines[i+1]):
			messages, complaints = append(messages, i), append(complaints, i)
			neighbors = append(neighbors, i-1, i+1, i-2) // they often say where
		case !shutdownLine.MatchString(line):
			messages = append(messages, i)
		}
	}
	if len(messages) == 0 {
		messages = distinct
	}
	final := messages[:min(len(messages), finalLines)]
	firstComplaint := complaints[max(len(complaints)-1, 0):] // the others may only follow from it
	keep := make(map[int]bool)
	for _, i := range slices.Concat(final, firstComplaint, complaints, neighbors, messages) {
		if len(keep) < excerptLines && slices.Contains(distinct, i) {
			keep[i] = true
		}
	}
	for i, line := range lines {
		if keep[i] {
			chosen = append(chosen, line)
		} else if keep[i-1] {
			chosen = append(chosen, gap)
		}
	}
	return chosen
}
