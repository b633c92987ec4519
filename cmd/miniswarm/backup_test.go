package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFailedBackupLeavesTheDirectoryAsItWas(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "monday")
	if err := os.WriteFile(name+".partial", []byte("other"), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, _, errs := callAt(t, "unix://"+t.TempDir()+"/d.sock", "backup", name); code != exitFailed {
		t.Errorf("code %d, %q", code, errs)
	}
	if text, err := os.ReadFile(name + ".partial"); string(text) != "other" {
		t.Errorf("the other file has %q, %v", text, err)
	}
	if files, err := os.ReadDir(dir); len(files) != 1 {
		t.Errorf("the directory has %v, %v", files, err)
	}
}

func TestAKeyFileFromWindowsIsNamed(t *testing.T) {
	for content, want := range map[string]string{
		"long enough\r\n":       "",
		"\ufefflong enough\r\n": "byte order mark",
		"\xff\xfel\x00o\x00n\x00g\x00e\x00r\x00\r\x00\n\x00": "not in UTF-8",
	} {
		key := filepath.Join(t.TempDir(), "key")
		if err := os.WriteFile(key, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		_, _, said := callAt(t, "unix://"+key+".sock", "backup", "--key-file", key, key+".backup")
		if !strings.Contains(said, want) || strings.Contains(said, "BOM") != (want != "") {
			t.Errorf("%q: want %q in:\n%s", content, want, said)
		}
	}
}

func TestABackupDoesNotReplaceItsKey(t *testing.T) {
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte("long enough"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, _, said := callAt(t, "unix://"+key+".sock", "backup", "--key-file", key, "--force", key)
	if !strings.Contains(said, "is the key file") {
		t.Errorf("got %s", said)
	}
}

func TestAFullBackupRefusesFlagsThatDoNotFit(t *testing.T) {
	for args, want := range map[string]string{
		"--all file":                               "needs --key-file",
		"--no-encrypt-data file":                   "needs --all",
		"--all --key-file k --to-command restic x": "in quotes",
		"--all --key-file k --to-command=":         "is empty",
		"--all --key-file k --max-pause 2h file":   "at most 1h",
		"--all --check --to-command cat":           "not for --check",
	} {
		code, _, said := callAt(t, "unix://"+t.TempDir()+"/d.sock", strings.Fields("backup "+args)...)
		if code != exitUsage || !strings.Contains(said, want) {
			t.Errorf("%s: code %d, %q", args, code, said)
		}
	}
}

func TestAByteOrderMarkIsNamedWhenABackupIsOpened(t *testing.T) {
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte("\ufefflong enough\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, _, said := callAt(t, "unix://"+key+".sock", "backup", "--check", "--key-file", key, key)
	if !strings.Contains(said, "without BOM") {
		t.Errorf("got %s", said)
	}
}
