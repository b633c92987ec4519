package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

func TestTheForcedCommandNamesProgramAndSocket(t *testing.T) {
	for socket, want := range map[string]string{
		strings.TrimPrefix(daemonclient.DefaultHost, "unix://"): "'/my bin/miniswarm' access serve ci",

		"/srv/a b.sock": "'/my bin/miniswarm' access serve ci --socket '/srv/a b.sock'",
	} {
		response := api.GrantResponse{Grant: cluster.Grant{Name: "ci"}, Program: "/my bin/miniswarm", Socket: socket}
		if got := serveCommand(response); got != want {
			t.Errorf("%s:\n got %s\nwant %s", socket, got, want)
		}
	}
}

// Its output is appended to authorized_keys.
func TestAccessCreatePrintsNothingAfterAMistake(t *testing.T) {
	host := filepath.Join(t.TempDir(), "none.sock")
	for typed, want := range map[string]string{
		"ci --read":                        "--ssh-key FILE",
		"ci --deploy a b":                  "separate stacks by commas",
		"ci --deploy a --max-bytes lots":   "give a size",
		"ci --deploy a --max-replicas 0":   "--max-replicas is 0",
		"ci --read --ssh-key access.go":    "not an SSH public key",
		"ci --read --ssh-key no-such-file": "no-such-file",
	} {
		code, out, errs := call(t.Context(), strings.Fields("-H "+host+" access create "+typed)...)
		if code == 0 || out != "" || !strings.Contains(errs, want) {
			t.Errorf("%s: code %d, %q, %q", typed, code, out, errs)
		}
	}
}

func TestAKeyThatAsksForACommandGetsAHint(t *testing.T) {
	t.Setenv("SSH_ORIGINAL_COMMAND", "miniswarm service ls")
	code, _, errs := call(t.Context(), "access", "serve", "ci", "--socket", filepath.Join(t.TempDir(), "none.sock"))
	if code == 0 || !strings.Contains(errs, "-H ssh://") {
		t.Errorf("code %d, %q", code, errs)
	}
}
