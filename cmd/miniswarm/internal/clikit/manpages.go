package clikit

import (
	"fmt"
	"regexp"
	"strings"
)

// Help is the output of "COMMAND --help".
type Help struct{ Command, Text string }

var (
	helpHeading = regexp.MustCompile(`^[A-Z][a-z]+( [A-Za-z]+){0,2}:$`)
	// helpEntry matches the first line of a flag or a subcommand. Further lines are indented more.
	helpEntry   = regexp.MustCompile(`^ {2,6}(\S.*?)(?: {2,}(.*))?$`)
	roffEscapes = strings.NewReplacer(`\`, `\e`, `-`, `\-`, `'`, `\(aq`, "`", `\(ga`, `~`, `\(ti`, `^`, `\(ha`)
)

// roff returns text that roff prints as it is, even if a line begins with a dot.
func roff(text string) string {
	return `\&` + strings.ReplaceAll(roffEscapes.Replace(text), "\n", "\n\\&")
}

// ManName returns the name of a command's manual page.
func ManName(command string) string { return strings.ReplaceAll(command, " ", "-") }

// ManPage returns the help of a command as a manual page. The help is the only form that Docker's commands and our own
// have in common.
func ManPage(help Help, all []Help, version string) string {
	var b strings.Builder
	blocks := strings.Split(strings.TrimSpace(help.Text), "\n\n")
	usage, body := strings.TrimPrefix(blocks[0], "Usage:  "), blocks[1:]
	summary, _, _ := strings.Cut(strings.Join(body, "\n"), "\n")
	name := ManName(help.Command)
	fmt.Fprintf(&b, ".TH %s 1 \"\" \"miniswarm %s\"\n.nh\n.ad l\n", strings.ToUpper(name), version)
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n", name, roffEscapes.Replace(summary))
	fmt.Fprintf(&b, ".SH SYNOPSIS\n%s\n.SH DESCRIPTION\n", roff(usage))
	for _, block := range body {
		heading, rest, _ := strings.Cut(block, "\n")
		if !helpHeading.MatchString(heading) {
			fmt.Fprintf(&b, ".PP\n%s\n", roff(block))
			continue
		}
		fmt.Fprintf(&b, ".SH %s\n", strings.ToUpper(strings.TrimSuffix(heading, ":")))
		if heading == "Examples:" || heading == "Aliases:" {
			fmt.Fprintf(&b, ".nf\n%s\n.fi\n", roff(strings.TrimSpace(strings.ReplaceAll(rest, "\n  ", "\n"))))
			continue
		}
		b.WriteString(manEntries(rest))
	}
	var related []string
	for _, other := range all {
		if isSubcommand(other.Command, help.Command) || isSubcommand(help.Command, other.Command) {
			related = append(related, `\fB`+roff(ManName(other.Command))+`\fR(1)`)
		}
	}
	fmt.Fprintf(&b, ".SH SEE ALSO\n%s\n", strings.Join(related, ",\n"))
	return b.String()
}

// manEntries returns a list of flags or subcommands. It joins the lines of each, whose breaks depend on the terminal.
func manEntries(list string) string {
	var b strings.Builder
	for line := range strings.SplitSeq(list, "\n") {
		if m := helpEntry.FindStringSubmatch(line); m != nil {
			fmt.Fprintf(&b, "\n.TP\n\\fB%s\\fR\n%s", roff(m[1]), roff(m[2]))
		} else {
			b.WriteString(" " + roffEscapes.Replace(strings.TrimSpace(line)))
		}
	}
	return strings.TrimSpace(b.String()) + "\n"
}

func isSubcommand(command, parent string) bool {
	rest, ok := strings.CutPrefix(command, parent+" ")
	return ok && !strings.Contains(rest, " ")
}
