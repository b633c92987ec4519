package main

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/lab/claim"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/node"
)

// daemonWithoutEngine runs a daemon and returns its node and its address.
func daemonWithoutEngine(t *testing.T) (*node.Node, string) {
	t.Helper()
	dir := t.TempDir()
	socket := filepath.Join(dir, "m.sock")
	n, err := node.New(
		node.Config{
			StateDir: filepath.Join(dir, "state"),
			RunDir:   filepath.Join(dir, "run"),
			Socket:   socket,
			Engine:   "unix://" + filepath.Join(dir, "no-engine.sock"),
			Version:  "test",
			Logger:   slog.New(slog.NewTextHandler(t.Output(), nil)),
		},
	)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	for {
		if conn, err := net.Dial("unix", socket); err == nil {
			conn.Close()
			return n, "unix://" + socket
		}
		select {
		case err := <-done:
			done <- err
			t.Fatal("the daemon has ended")
		case <-time.After(time.Millisecond):
		}
	}
}

func TestBackupAndRecover(t *testing.T) {
	n, host := daemonWithoutEngine(t)
	addr := claim.Addr(t).String()
	id, err := n.Init(t.Context(), swarm.InitRequest{ListenAddr: addr})
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	file, keyFile := filepath.Join(dir, "backup"), filepath.Join(dir, "key")
	do := func(want int, words ...string) (string, string) {
		t.Helper()
		code, out, errs := call(t.Context(), append([]string{"--host", host}, words...)...)
		if code != want {
			t.Fatalf("%v: code %d, %s%s", words, code, out, errs)
		}
		return out, errs
	}
	_, errs := do(0, "backup", file)
	key := regexp.MustCompile(`SWMBKP-1-\S+`).FindString(errs)
	if !strings.Contains(errs, "Saved and verified ") || key == "" || !strings.Contains(errs, "1 node, 1 network") {
		t.Errorf("backup says %s", errs)
	}
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the backup is %v, %v", info, err)
	}
	if left, _ := filepath.Glob(file + ".*"); len(left) > 0 {
		t.Errorf("backup leaves %v", left)
	}
	if _, errs := do(1, "backup", file); !strings.Contains(errs, "exists") {
		t.Errorf("over a file: %s", errs)
	}
	if err := os.WriteFile(keyFile, []byte(key+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, errs := do(0, "backup", "--force", "--key-file", keyFile, file); strings.Contains(errs, "SWMBKP") {
		t.Errorf("a key that was given is shown: %s", errs)
	}
	if out, _ := do(0, "backup", "--check", file); !strings.Contains(out, "are correct") {
		t.Errorf("check without the key says %s", out)
	}
	out, _ := do(0, "backup", "--check", "--key-file", keyFile, file)
	if !strings.Contains(out, "complete and can be restored") {
		t.Errorf("check says %s", out)
	}
	out, _ = do(0, "backup", "--key-file", keyFile, "-")
	if err := os.WriteFile(file+".2", []byte(out[:len(out)-1]), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, errs := do(1, "backup", "--check", file+".2"); !strings.Contains(errs, "damaged at offset") {
		t.Errorf("check of a backup that was cut off says %s", errs)
	}
	if _, errs := do(exitUsage, "recover", "--from", file); !strings.Contains(errs, "--key-file") {
		t.Errorf("without a key: %s", errs)
	}
	if _, errs := do(1, "recover"); !strings.Contains(errs, "has a leader") || !strings.Contains(errs, "--force") {
		t.Errorf("of a cluster that works: %s", errs)
	}
	out, _ = do(0, "recover", "--dry-run")
	if !strings.Contains(out, "This was a dry run. Without --dry-run, the recovery would be refused:") ||
		!strings.Contains(out, "  Lost      nothing\n") {
		t.Errorf("dry run says\n%s", out)
	}
	t.Log(out)
	if strings.Contains(out, "Warning") {
		t.Error("a warning of an address that the machine has")
	}
	out, _ = do(0, "recover", "--dry-run", "--advertise-addr", "192.0.2.9")
	if !strings.Contains(out, "Warning   no interface of this machine has the advertised address 192.0.2.9") {
		t.Errorf("with an address that is not there it says\n%s", out)
	}
	_, errs = do(1, "recover", "--force", "--listen-addr", "192.0.2.9")
	if !strings.Contains(errs, "this machine does not have the address 192.0.2.9:2377 to listen on") {
		t.Errorf("with an address that is not there to listen on it says %s", errs)
	}

	_, host = daemonWithoutEngine(t)
	out, _ = do(
		0, "recover", "--from", file, "--key-file", keyFile, "--listen-addr", claim.Addr(t).String(), "--format",
		"json",
	)
	var r backup.Report
	if err := json.Unmarshal([]byte(out), &r); err != nil || !r.NewNode || len(r.Dropped) != 1 ||
		r.Dropped[0].NodeID != id {
		t.Errorf("recovered %s", out)
	}
	out, _ = do(0, "recover", "--force")
	if !strings.Contains(out, "The cluster is recovered.") || !strings.Contains(out, "Next steps:\n  1. ") {
		t.Errorf("recover says\n%s", out)
	}
	t.Log(out)
	if _, errs := do(1, "rejoin", addr); !strings.Contains(errs, "must run on the other machine") {
		t.Errorf("rejoin on a manager says %s", errs)
	}
	do(exitUsage, "rejoin")
	do(exitUsage, "backup")
	do(exitUsage, "recover", "everything")
}

func TestForceNewClusterPrintsTheUnlockKey(t *testing.T) {
	n, host := daemonWithoutEngine(t)
	if _, err := n.Init(t.Context(), swarm.InitRequest{ListenAddr: claim.Addr(t).String()}); err != nil {
		t.Fatal(err)
	}
	code, out, errs := call(t.Context(), "--host", host, "init", "--force-new-cluster", "--autolock")
	if code != 0 || !strings.Contains(out, "SWMKEY-1-") {
		t.Errorf("code %d: %s%s", code, out, errs)
	}
}

func TestRecoverSaysToPutBackAuthorizedKeys(t *testing.T) {
	n, host := daemonWithoutEngine(t)
	if _, err := n.Init(t.Context(), swarm.InitRequest{ListenAddr: claim.Addr(t).String()}); err != nil {
		t.Fatal(err)
	}
	key := "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + strings.Repeat("A", 43)
	code, _, errs := call(t.Context(), "--host", host, "access", "create", "--read", "--ssh-key", key, "viewer")
	if code != 0 {
		t.Fatal(errs)
	}
	_, out, errs := call(t.Context(), "--host", host, "recover", "--force")
	if !strings.Contains(out, "authorized_keys") || !strings.Contains(out, "viewer") {
		t.Errorf("recover says\n%s%s", out, errs)
	}
}
