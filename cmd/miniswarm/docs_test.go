package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var updateDocs = flag.Bool("update", false, "write docs/commands.md")

// docs/commands.md is the help of every command.
func TestDocsHaveTheHelpOfEveryCommand(t *testing.T) {
	path := filepath.Join("..", "..", "docs", "commands.md")
	var b strings.Builder
	b.WriteString("# Commands\n\nThe help of every command, as `--help` prints it. To update this page, run\n" +
		"`go test ./cmd/miniswarm -run TestDocs -update`.\n\n" +
		"`node`, `service`, `stack`, `network`, `secret` and `config` are Docker's commands with additions.\n" +
		"The docker command has them too: `docker -H unix:///run/miniswarm.sock service ls`.\n")
	for _, help := range allHelp(t) {
		fmt.Fprintf(&b, "\n## %s\n\n```\n%s\n```\n", help.command, strings.TrimSpace(help.text))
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
func allHelp(t *testing.T) []commandHelpText {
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
		if !strings.HasPrefix(help.text, "Usage:  "+help.command) {
			t.Errorf("%s --help begins with %.40q", help.command, help.text)
		}
		for line := range strings.Lines(help.text) {
			if n := len([]rune(strings.TrimSuffix(line, "\n"))); n > helpWidth {
				t.Errorf("%s --help has a line of %d columns: %s", help.command, n, line)
			}
		}
	}
}
