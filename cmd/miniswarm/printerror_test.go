package main

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
)

func TestFailureOfAnotherProgramIsPrinted(t *testing.T) {
	err := fmt.Errorf("run systemctl: %w", exec.CommandContext(t.Context(), "sh", "-c", "exit 5").Run())
	var stderr strings.Builder
	if code := printError(&stderr, err); code != 5 || !strings.Contains(stderr.String(), err.Error()) {
		t.Errorf("got exit code %d and %q, want 5 and %q", code, &stderr, err)
	}
}
