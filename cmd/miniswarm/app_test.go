package main

import (
	"strings"
	"testing"
)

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

func TestWrongValueOfAFlagNamesItsType(t *testing.T) {
	for typed, want := range map[string]string{
		"update --cert-expiry 90d": "--cert-expiry: use a number with the unit ms, s, m or h",
		"lab up --nodes three":     "--nodes: use a whole number\n",
		"lab up -n three":          " -n: use a whole number\n",
		"doctor --all=maybe":       "--all: use true or false\n",
	} {
		code, _, errs := call(t.Context(), strings.Fields(typed)...)
		if code != exitUsage || !strings.Contains(errs, want) {
			t.Errorf("%s: code %d, %q", typed, code, errs)
		}
	}
}
