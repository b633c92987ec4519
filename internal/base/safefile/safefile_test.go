package safefile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var writers = map[string]func(string, []byte, fs.FileMode) error{"Write": Write, "WriteUnsynced": WriteUnsynced}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestWriteReplacesInOneStep(t *testing.T) {
	for name, write := range writers {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, "state")
			must(t, write(path, []byte("old"), 0o600))
			reader, err := os.Open(path)
			must(t, err)
			defer reader.Close()
			if info, err := reader.Stat(); err != nil || info.Mode() != 0o600 {
				t.Errorf("the file is %v (%v), want mode 0600", info, err)
			}
			must(t, os.WriteFile(path+".new", []byte("what a crash has left"), 0o600))

			must(t, write(path, []byte("new"), 0o600))
			if got, err := os.ReadFile(path); string(got) != "new" {
				t.Errorf("the file has %q (%v), want the new content", got, err)
			}
			if got, err := io.ReadAll(reader); string(got) != "old" {
				t.Errorf("an earlier reader sees %q (%v), want the old content", got, err)
			}
			if left, err := os.ReadDir(dir); len(left) != 1 {
				t.Errorf("the directory has %v (%v), want only the file", left, err)
			}
		})
	}
}

func TestFailedWriteKeepsTheOldContent(t *testing.T) {
	for name, write := range writers {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "state")
			must(t, write(path, []byte("old"), 0o600))
			must(t, os.Mkdir(path+".new", 0o700))
			if err := write(path, []byte("new"), 0o600); err == nil || !strings.Contains(err.Error(), path) {
				t.Errorf("the error is %v, want one that names the file", err)
			}
			if got, err := os.ReadFile(path); string(got) != "old" {
				t.Errorf("the file has %q (%v), want the old content", got, err)
			}
		})
	}
}

func TestSyncDirReportsAMissingDirectory(t *testing.T) {
	dir := t.TempDir()
	must(t, SyncDir(dir))
	if err := SyncDir(filepath.Join(dir, "missing")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the error is %v, want ErrNotExist", err)
	}
}

func TestMkdirAll(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a", "b")
	must(t, MkdirAll(dir+"/", 0o700))
	must(t, MkdirAll(dir, 0o700))
	must(t, Write(filepath.Join(dir, "file"), nil, 0o600))
	for _, name := range []string{"file", "file/below"} {
		if MkdirAll(filepath.Join(dir, name), 0o700) == nil {
			t.Errorf("%s counts as a directory", name)
		}
	}
}
