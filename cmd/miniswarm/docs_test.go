package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
)

var updateDocs = flag.Bool("update", false, "write docs/reference/commands.md")

const commandsIntro = "# Commands\n\n" +
	"`miniswarm COMMAND --help` and `man miniswarm-COMMAND` explain each option, with defaults and examples.\n" +
	"To update this page, run `go test ./cmd/miniswarm -run TestDocs -update`.\n\n" +
	"`node`, `service`, `stack`, `network`, `secret` and `config` are Docker's commands with additions.\n" +
	"The docker command has them too: `docker -H unix:///run/miniswarm.sock service ls`.\n\n" +
	"| command | what it does | options |\n| --- | --- | --- |\n"

var helpOption = regexp.MustCompile(`(?m)^  (?:-\w, |    )(--[\w-]+)`)

// docs/reference/commands.md has a row for every command, made from its help.
func TestDocsListEveryCommand(t *testing.T) {
	path := filepath.Join("..", "..", "docs", "reference", "commands.md")
	var b strings.Builder
	b.WriteString(commandsIntro)
	for _, help := range allHelp(t) {
		summary := strings.ReplaceAll(strings.Split(help.Text, "\n\n")[1], "\n", " ")
		var options []string
		for _, m := range helpOption.FindAllStringSubmatch(help.Text, -1) {
			options = append(options, "`"+m[1]+"`")
		}
		name := strings.TrimPrefix(help.Command, "miniswarm ")
		fmt.Fprintf(&b, "| `%s` | %s | %s|\n", name, summary, strings.Join(append(options, ""), " "))
	}
	if *updateDocs {
		if err := os.WriteFile(path, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if string(text) != b.String() {
		t.Errorf("%s is out of date; run: go test ./cmd/miniswarm -run TestDocs -update", path)
	}
}

// allHelp returns the help of every command and subcommand.
func allHelp(t *testing.T) []clikit.Help {
	t.Helper()
	t.Setenv("MINISWARM_HOST", "")
	all, err := helpTexts(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// The help of every command fits a terminal of 80 columns and has the same form.
func TestHelpFits80Columns(t *testing.T) {
	for _, help := range allHelp(t) {
		if !strings.HasPrefix(help.Text, "Usage:  "+help.Command) {
			t.Errorf("%s --help begins with %.40q", help.Command, help.Text)
		}
		for line := range strings.Lines(help.Text) {
			if n := len([]rune(strings.TrimSuffix(line, "\n"))); n > clikit.HelpWidth {
				t.Errorf("%s --help has a line of %d columns: %s", help.Command, n, line)
			}
		}
	}
}
