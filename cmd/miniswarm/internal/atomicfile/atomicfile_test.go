package atomicfile

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

func TestAnArchiveFileReplacesNothingSilently(t *testing.T) {
	dir := t.TempDir()
	name, link, pipe := filepath.Join(dir, "db.tar"), filepath.Join(dir, "link"), filepath.Join(dir, "pipe")
	write := func(path string, replace bool, meanwhile func()) error {
		f, err := Create(path, replace, false)
		if err != nil {
			return err
		}
		defer f.Discard()
		_, _ = f.WriteString("new")
		meanwhile()
		return f.Commit()
	}
	content := func() string { text, _ := os.ReadFile(name); return string(text) }
	if write(name, false, func() { _ = os.WriteFile(name, []byte("old"), 0o644) }) == nil ||
		write(name, false, func() { t.Error("the refusal comes late") }) == nil || content() != "old" {
		t.Fatalf("the file has %q", content())
	}
	_ = os.Symlink(name, link)
	if err := write(link, true, func() {}); err != nil || content() != "new" {
		t.Fatalf("the file has %q: %v", content(), err)
	}
	if info, _ := os.Stat(name); info.Mode() != 0o600 {
		t.Errorf("the mode is %s", info.Mode())
	}
	_ = syscall.Mkfifo(pipe, 0o600)
	reader, _ := os.OpenFile(pipe, os.O_RDWR, 0)
	defer reader.Close()
	err := write(pipe, true, func() {})
	if info, _ := os.Stat(pipe); err != nil || info.Mode().IsRegular() {
		t.Errorf("the pipe is now %s: %v", info.Mode(), err)
	}
	if left, _ := os.ReadDir(dir); len(left) != 3 {
		t.Errorf("the directory has %v", left)
	}
}

func TestOnlyOurAbandonedFilesAreRemoved(t *testing.T) {
	dir := t.TempDir()
	begin := func(name string) string {
		f, err := Create(filepath.Join(dir, name), false, false)
		if err != nil {
			t.Fatal(err)
		}
		f.Close()
		return f.Name()
	}
	killed, running, foreign := begin("monday"), begin("tuesday"), filepath.Join(dir, ".film.1.partial")
	_ = os.WriteFile(foreign, nil, 0o600)
	for _, name := range []string{killed, foreign} {
		_ = os.Chtimes(name, time.Time{}, time.Now().Add(-25*time.Hour))
	}
	begin("wednesday")
	for name, stays := range map[string]bool{killed: false, running: true, foreign: true} {
		if _, err := os.Stat(name); (err == nil) != stays {
			t.Errorf("%s should stay: %t; %v", name, stays, err)
		}
	}
}
