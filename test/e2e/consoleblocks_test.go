package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// This file runs the console blocks of a page. A command must succeed unless its comment is "fails", and is retried if
// that begins with "repeat". Output is compared if the page shows any, and "..." stands for omitted text.

// consoleStep is a command, with the output that its page shows.
type consoleStep struct{ host, command, output string }

var (
	consoleBlock = regexp.MustCompile("(?s)```console\n(.*?)```")
	// A command is the rest of a line after a prompt, or a here-document.
	promptedCommand = regexp.MustCompile(`(?m)^(vm\d)# (.*<<'END'\n(?s:.*?)\nEND$|.*)`)
)

func consoleSteps(page string) (steps []consoleStep) {
	for _, block := range consoleBlock.FindAllStringSubmatch(page, -1) {
		outputs := promptedCommand.Split(block[1], -1)[1:]
		for i, m := range promptedCommand.FindAllStringSubmatch(block[1], -1) {
			steps = append(steps, consoleStep{m[1], m[2], strings.TrimSpace(outputs[i])})
		}
	}
	return steps
}

// variableText has what differs between a page and a run, with its replacements.
var variableText = [][2]string{
	{`(?m)^(Waiting|  \| .*\(more: ).*\n`, ""},
	{`SWMTKN-\S+`, "TOKEN"},
	{`\b([0-9a-z]{25}|[0-9a-f]{12})\b`, "ID"},
	{`(?i)(\d+|about an?|less than a) (second|minute)s? ago`, "AGO"},
	{`\b(\d+m)?[\d.]+ ?m?s\b`, "TIME"},
	{`~?\b[\d.]+ ?[kKMG]?i?B\b`, "SIZE"},
	{`linux/\w+`, "PLATFORM"},
	{`vm\d(, vm\d)+`, "NODES"},
	{` +`, " "},
	{`(?m) $`, ""},
}

// showsOutput reports whether a page's text is what a command has printed.
func showsOutput(shown, printed string) bool {
	normalize := func(text string) string {
		text = strings.TrimSpace(text) + "\n"
		for _, v := range variableText {
			text = regexp.MustCompile(v[0]).ReplaceAllString(text, v[1])
		}
		return text
	}
	var pattern string
	for line := range strings.Lines(normalize(shown)) {
		if line == "...\n" {
			pattern += `(.*\n)*`
		} else {
			pattern += strings.Replace(regexp.QuoteMeta(line), `\.\.\.`, ".*", 1)
		}
	}
	return regexp.MustCompile("^" + pattern + "$").MatchString(normalize(printed))
}

func TestShowsOutput(t *testing.T) {
	const printed = "Building\nabout a minute ago\ndb   vm1\nRelease 2 succeeded in 12.5s\n"
	for shown, want := range map[string]bool{
		"...\ndb  vm1\nRelease 2 succeeded in 6.1s": true,
		"Building\n3 seconds ago\n...":              true,
		"Building":                                  false,
		"...\ndb  vm2\n...":                         false,
		"...\nRelease 3 succeeded in 12.5s":         false,
	} {
		if showsOutput(shown, printed) != want {
			t.Errorf("%q: want %t", shown, want)
		}
	}
}

// console is a reader's shell on the hosts of a lab.
type console struct {
	*testCluster
	// inLab replaces the addresses and paths of a page.
	inLab      *strings.Replacer
	dir, token string
}

func (c *console) follow(t *testing.T, page string) {
	steps := consoleSteps(c.inLab.Replace(readFile(t, "../../"+page)))
	if len(steps) == 0 {
		t.Fatalf("%s has no commands", page)
	}
	for _, step := range steps {
		if dir, ok := strings.CutPrefix(step.command, "cd "); ok {
			c.dir = dir
		} else if strings.Contains(step.command, "# repeat") {
			eventually(t, step.command, stepTimeout, func() error { return c.run(t, step) })
		} else if err := c.run(t, step); err != nil {
			t.Errorf("%s: %v", page, err)
		}
	}
}

func (c *console) run(t *testing.T, step consoleStep) error {
	ctx, cancel := context.WithTimeout(t.Context(), releaseLimit)
	defer cancel()
	script := fmt.Sprintf("exec 2>&1; cd %q; PATH=%q:$PATH\n%s",
		c.dir, filepath.Dir(c.binary), strings.ReplaceAll(step.command, "TOKEN", c.token))
	out, err := c.Output(ctx, step.host, "bash", "-e", "-o", "pipefail", "-c", script)
	t.Logf("%s# %s\n%s", step.host, step.command, out)
	if strings.HasPrefix(step.command, "miniswarm token") {
		c.token = strings.TrimSpace(out)
	}
	switch mustFail := strings.HasSuffix(step.command, "# fails"); {
	case ctx.Err() != nil, mustFail != (err != nil):
		return fmt.Errorf("unexpected result of %s: %v", step.command, err)
	case step.output != "" && !showsOutput(step.output, out):
		return fmt.Errorf("the page shows other output:\n%s", step.output)
	}
	return nil
}
