package main

import (
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

func TestHelpSetsOffDefaultsInWords(t *testing.T) {
	for text, want := range map[string]string{"a new one": "(default: a new one)", "4789": "(default 4789)"} {
		if got := describeFlag(&cli.StringFlag{Name: "flag", DefaultText: text}).Usage; !strings.HasSuffix(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestHelpForAnUnknownCommandFails(t *testing.T) {
	for typed, want := range map[string]string{
		"--help servce":  "Did you mean 'miniswarm service'?",
		"lab dwn --help": "Did you mean 'miniswarm lab down'?",
		"lab help dwn":   `unknown command "dwn"`,
	} {
		code, _, errs := call(t.Context(), strings.Fields(typed)...)
		if code != exitUsage || !strings.Contains(errs, want) {
			t.Errorf("%s: code %d, %q", typed, code, errs)
		}
	}
}
