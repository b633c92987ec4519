package clikit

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
