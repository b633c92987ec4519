package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
)

func TestAnInterruptedBackupOrRecoverySaysSo(t *testing.T) {
	dir := t.TempDir()
	key, daemon := filepath.Join(dir, "key"), startFake(t, dir)
	if err := os.WriteFile(key, []byte("a long passphrase\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for want, args := range map[string][]string{
		"No backup was made":    {"backup", "--all", "--key-file", key, filepath.Join(dir, "backup")},
		"run the command again": {"recover", "--all", "--key-file", key, "--from", key},
	} {
		var said strings.Builder
		args = append([]string{"miniswarm", "--host", daemon.host()}, args...)
		code := run(ctx, &cmdenv.Env{Args: args, Stdout: &said, Stderr: &said})
		if code != exitInterrupted || !strings.Contains(said.String(), want) {
			t.Errorf("%v: code %d, %q", args, code, said.String())
		}
	}
}
