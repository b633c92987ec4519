package localdaemon

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestOOMScoreIsLoweredAndNeverRaised(t *testing.T) {
	for before, want := range map[string]string{"0\n": "-500", "200\n": "-500", "-999\n": "-999\n"} {
		file := filepath.Join(t.TempDir(), "oom_score_adj")
		if err := errors.Join(os.WriteFile(file, []byte(before), 0o600), lowerOOMScore(file)); err != nil {
			t.Fatal(err)
		}
		if got, _ := os.ReadFile(file); string(got) != want {
			t.Errorf("%q became %q, want %q", before, got, want)
		}
	}
}

func TestUnitSurvivesOOMKills(t *testing.T) {
	for _, line := range []string{fmt.Sprint("OOMScoreAdjust=", oomScoreAdjust), "OOMPolicy=continue"} {
		if !strings.Contains(string(unit), "\n"+line+"\n") {
			t.Errorf("the unit lacks %s", line)
		}
	}
}

func TestAllOfTheProgramAndNothingElseIsLocked(t *testing.T) {
	defer unix.Munlockall()
	if err := lockProgram(); errors.Is(err, unix.ENOMEM) || errors.Is(err, unix.EPERM) {
		t.Skip("needs CAP_IPC_LOCK:", err)
	} else if err != nil {
		t.Fatal(err)
	}
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	smaps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	mapping := regexp.MustCompile(`(?ms)^([0-9a-f]+-[^\n]*)\nSize: +(\d+).*?^Rss: +(\d+).*?^VmFlags:([^\n]*)`)
	lockedMappings := 0
	for _, m := range mapping.FindAllStringSubmatch(string(smaps), -1) {
		name, size, resident, locked := m[1], m[2], m[3], strings.Contains(m[4], " lo")
		if locked != strings.HasSuffix(name, program) || locked && resident != size {
			t.Errorf("%s: locked %v, %s of %s KiB resident", name, locked, resident, size)
		}
		if locked {
			lockedMappings++
		}
	}
	if lockedMappings == 0 {
		t.Error("nothing is locked")
	}
}
