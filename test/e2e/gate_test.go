package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// go test runs nothing for a name that no test has, so a renamed test would leave the gate unnoticed.
func TestTheGateTouchesEverySubsystem(t *testing.T) {
	files, err := filepath.Glob("*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	var source strings.Builder
	for _, file := range files {
		source.WriteString(readFile(t, file))
	}
	// The first three are tools, not capabilities. The gate runs the browser tests of ui.
	touched := []string{"base", "lab", "testkit", "ui"}
	for line := range strings.Lines(readFile(t, "gate.txt")) {
		words := strings.Fields(line)
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		if !strings.Contains(source.String(), "\nfunc "+words[0]+"(t *testing.T)") {
			t.Errorf("gate.txt names %s, which is no test of this package", words[0])
		}
		touched = append(touched, words[1:]...)
	}
	subsystems, err := os.ReadDir("../../internal")
	if err != nil {
		t.Fatal(err)
	}
	for _, subsystem := range subsystems {
		if subsystem.IsDir() && !slices.Contains(touched, subsystem.Name()) {
			t.Errorf("no test in gate.txt stands for internal/%s", subsystem.Name())
		}
	}
}
