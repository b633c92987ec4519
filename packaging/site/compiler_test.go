package main

import (
	"strings"
	"testing"
)

func TestOnlyTheKnownLookupIsReplaced(t *testing.T) {
	for source, want := range map[string]bool{
		"a\n" + methodLookup + "b\n": true,
		"":                           false,
		"\tmethod := ptr.MethodByName(fieldName)\n": false,
		methodLookup + methodLookup:                 false,
	} {
		got, known := withoutLookup([]byte(source))
		if known != want || known && string(got) != strings.Replace(source, methodLookup, noLookup, 1) {
			t.Errorf("%q became %q, %t", source, got, known)
		}
	}
}
