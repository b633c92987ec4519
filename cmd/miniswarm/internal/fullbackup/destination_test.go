package fullbackup

import (
	"bytes"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// snapshotter prints what it has read only at the end of its input, as restic saves a snapshot.
const snapshotter = `cat | { data=$(cat); echo "saved $data"; }`

func TestAProgramKeepsOnlyAFinishedBackup(t *testing.T) {
	for _, c := range []struct {
		name, line, want string
		keep, interrupt  bool
	}{
		{name: "whole", line: snapshotter, keep: true, want: "saved data\n"},
		{name: "discarded", line: snapshotter},
		{name: "interrupted", line: snapshotter, interrupt: true},
		{name: "failing", line: "cat >/dev/null; exit 3", keep: true},
		{name: "not reading", line: "true", keep: true},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		var out bytes.Buffer
		dest, err := startProgram(ctx, c.line, &out, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		_, err = dest.Write([]byte("data"))
		if c.interrupt {
			cancel()
			<-dest.(*program).ended
		}
		if c.keep && err == nil {
			_, err = dest.keep(true)
		}
		dest.discard()
		if cancel(); out.String() != c.want || c.keep && (err == nil) != (c.want != "") {
			t.Errorf("%s: the program printed %q: %v", c.name, &out, err)
		}
	}
}

func TestAProgramKeepsNothingIfTheCommandIsKilled(t *testing.T) {
	const child = "MINISWARM_TEST_KILLED_BACKUP"
	if os.Getenv(child) != "" {
		dest, err := startProgram(t.Context(), snapshotter, os.Stdout, os.Stderr)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = dest.Write(bytes.Repeat([]byte("x"), 1<<20)) // more than a pipe holds, so the program runs
		_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
		select {}
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(cmd.Environ(), child+"=1")
	if out, err := cmd.Output(); err == nil || len(out) > 0 { // Output waits for all who have its pipe
		t.Errorf("the program printed %.40q: %v", out, err)
	}
}

func TestAnIncompleteBackupReplacesNoFile(t *testing.T) {
	name := filepath.Join(t.TempDir(), "backup")
	for _, c := range []struct {
		complete bool
		want     string
	}{{false, name + ".incomplete"}, {true, name}, {false, name + ".incomplete"}} {
		dest, err := openDestination(t.Context(), Options{File: name, Force: true})
		if err != nil {
			t.Fatal(err)
		}
		where, err := dest.keep(c.complete)
		if _, lost := os.Stat(c.want); where != c.want || err != nil || lost != nil {
			t.Errorf("%+v: saved as %s: %v, %v", c, where, err, lost)
		}
	}
}
