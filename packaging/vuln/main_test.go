package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyAJudgedAdvisoryPasses(t *testing.T) {
	const report = `{"statements": [{"vulnerability": {"name": "GO-1", "description": "a hole"}, "status": "affected"}]}`
	const one, two = `"vulnerability": {"name": "GO-1"}, `, `"vulnerability": {"name": "GO-2"}, `
	for statement, passes := range map[string]bool{
		one + `"status": "not_affected", "justification": "j", "impact_statement": "why"`: true,
		one + `"status": "affected", "action_statement": "what to do"`:                    true,
		one + `"status": "not_affected", "justification": "j"`:                            false,
		one + `"status": "affected"`:                                                      false,
		one + `"status": "under_investigation"`:                                           false,
		two + `"status": "affected", "action_statement": "what to do"`:                    false,
	} {
		file := filepath.Join(t.TempDir(), "vex")
		if err := os.WriteFile(file, []byte(`{"statements": [{`+statement+`}]}`), 0o644); err != nil {
			t.Fatal(err)
		}
		err := check([]byte(report), file)
		if passes != (err == nil) || !passes && !strings.Contains(err.Error(), "GO-1: a hole") {
			t.Errorf("%s: %v", statement, err)
		}
	}
}

func TestTheShippedFileJudgesAllThatItNames(t *testing.T) {
	text, err := os.ReadFile("../" + vexFile)
	if err == nil {
		err = check(text, "../"+vexFile)
	}
	if err != nil {
		t.Error(err)
	}
}
