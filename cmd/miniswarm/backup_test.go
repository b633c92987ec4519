package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/manager/backup"
)

func TestDamagedNewBackupGetsOneAdvice(t *testing.T) {
	got := unverifiedBackup(&backup.DamageError{Offset: 7, Err: errors.New("wrong checksum")}).Error()
	if !strings.HasSuffix(got, "wrong checksum; run the command again") {
		t.Error(got)
	}
}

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

func TestCountObjectsShowsEveryKind(t *testing.T) {
	counts := map[string]int{"config": 6, "secret": 0, "network": 4, "task": 3, "service": 2, "node": 1}
	if got, want := countObjects(counts), "1 node, 2 services, 3 tasks, 4 networks, 6 configs"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	for _, kind := range cluster.Kinds() {
		got, want := countObjects(map[string]int{kind.String(): 1}), "1 "+kind.String()
		if !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAWholeBackupRefusesFlagsThatDoNotFit(t *testing.T) {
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

func TestRecordsOfVolumesAreNotCountedAsVolumes(t *testing.T) {
	if got := countObjects(map[string]int{"service": 1, "volume": 2}); got != "1 service, 2 volume records" {
		t.Errorf("the content is %q", got)
	}
}
