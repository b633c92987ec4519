package main

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/dockercli"
)

// commandHelpText is the output of "COMMAND --help".
type commandHelpText struct{ command, text string }

// helpTexts returns the help of every command and subcommand.
func helpTexts(ctx context.Context) ([]commandHelpText, error) {
	const host = "unix:///nowhere" // no help needs a daemon
	var out strings.Builder
	e := &env{stdin: io.NopCloser(strings.NewReader("")), stdout: &out, stderr: &out}
	nouns := make(map[string]dockercli.Noun)
	for _, n := range dockercli.Nouns() {
		nouns[n.Name] = n
	}
	paths := []string{""}
	for _, c := range newApp(e).VisibleCommands() {
		paths = append(paths, c.Name)
		for _, sub := range c.Subcommands {
			paths = append(paths, c.Name+" "+sub.Name)
		}
		noun, ok := nouns[c.Name]
		if !ok {
			continue
		}
		root, err := noun.Root(ctx, e.docker(host, false))
		if err != nil {
			return nil, err
		}
		for _, sub := range root.Commands()[0].Commands() {
			if !sub.Hidden && sub.Name() != "help" {
				paths = append(paths, c.Name+" "+sub.Name())
			}
		}
	}
	var all []commandHelpText
	for _, path := range paths {
		out.Reset()
		e.args = strings.Fields("miniswarm --host " + host + " " + path + " --help")
		if run(ctx, e) != 0 {
			return nil, fmt.Errorf("cannot write the manual pages, because 'miniswarm %s --help' failed: %s; "+
				"this is a bug in miniswarm, please report it", path, strings.TrimSpace(out.String()))
		}
		all = append(all, commandHelpText{strings.TrimSpace("miniswarm " + path), out.String()})
	}
	return all, nil
}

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

func manName(command string) string { return strings.ReplaceAll(command, " ", "-") }

// manPage returns the help of a command as a manual page. The help is the only form that Docker's commands and our own
// have in common.
func manPage(help commandHelpText, all []commandHelpText) string {
	var b strings.Builder
	blocks := strings.Split(strings.TrimSpace(help.text), "\n\n")
	usage, body := strings.TrimPrefix(blocks[0], "Usage:  "), blocks[1:]
	summary, _, _ := strings.Cut(strings.Join(body, "\n"), "\n")
	name := manName(help.command)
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
		if isSubcommand(other.command, help.command) || isSubcommand(help.command, other.command) {
			related = append(related, `\fB`+roff(manName(other.command))+`\fR(1)`)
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
