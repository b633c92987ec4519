package main

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
)

// The unlock key is read from standard input, never from the command line.
func TestUnlock(t *testing.T) {
	f := startFake(t, t.TempDir())
	f.member, f.locked, f.unlockKey, f.spec = true, true, "SWMKEY-1-first", swarm.Spec{}
	unlock := func(stdin string) (int, string) {
		var out, errs bytes.Buffer
		code := run(
			t.Context(),
			&cmdenv.Env{
				Args:   []string{"miniswarm", "--host", "unix://" + f.socket, "unlock"},
				Stdin:  io.NopCloser(strings.NewReader(stdin)),
				Stdout: &out,
				Stderr: &errs,
			},
		)
		return code, out.String() + errs.String()
	}
	if code, out, _ := callAt(t, f.host(), "info"); code != 0 || !strings.HasPrefix(out, "Swarm: locked\nEngine:") {
		t.Errorf("info of a locked machine: %d\n%s", code, out)
	}
	for _, c := range []struct {
		stdin string
		code  int
		text  string
	}{
		{"", exitFailed, "the cluster could not be unlocked: invalid key provided"},
		{"SWMKEY-1-other\n", exitFailed, "the cluster could not be unlocked: invalid key provided"},
		{"  SWMKEY-1-first  \nmore\n", 0, ""},
		{"SWMKEY-1-first", exitFailed, "nothing to unlock: the manager on this machine is not locked"},
	} {
		if code, text := unlock(c.stdin); code != c.code || !strings.Contains(text, c.text) || c.text == "" &&
			text != "" {
			t.Errorf("unlock with %q: %d %q, want %d %q", c.stdin, code, text, c.code, c.text)
		}
	}
	f.worker = true
	if code, text := unlock("SWMKEY-1-first"); code != exitFailed || !strings.Contains(text, "this node is a worker") {
		t.Errorf("unlock of a worker: %d %q", code, text)
	}
	if code, _, errs := callAt(t, f.host(), "unlock", "SWMKEY-1-first"); code != exitUsage ||
		!strings.Contains(errs, "Type the key when the command asks for it") {
		t.Errorf("a key on the command line: %d %s", code, errs)
	}
}
