package node

import (
	"context"
	"errors"
	"flag"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/study/recording"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/node/internal/recovery"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
)

var updateContent = flag.Bool("update", false, "write content.txt in testdata/releases")

// testdata/record.sh has recorded a manager of each release, with a stack and a Down worker that has its volumes.
// content.txt has all that the files contain. The JSON files and printed.txt are what the release itself has reported.
func TestStoredData(t *testing.T) {
	releases, err := os.ReadDir("testdata/releases")
	must(t, err)
	dirs, nodes := map[string]string{}, map[string]*Node{}
	for _, r := range releases { // before other tests run: see TestReleasedFormats
		if testing.Short() && r.Name() != "0.7" && r.Name() != "0.10" {
			continue // each backup takes a key derivation
		}
		dir := "testdata/releases/" + r.Name() + "/"
		dirs[r.Name()] = dir
		nodes[r.Name()] = newNode(t, withoutEngine, func(c *Config) { unpackState(t, dir, c) })
	}
	t.Parallel()
	for release, dir := range dirs {
		t.Run(release+"/state", func(t *testing.T) {
			t.Parallel()
			n := nodes[release]
			checkContent(t, dir, storedState(t, n))
			stop := run(t, n)
			wait.For(t, "leader", func() bool { return isLeader(n) })
			checkReleasedCluster(t, dir, n, stop)
		})
		t.Run(release+"/backup", func(t *testing.T) {
			t.Parallel()
			n := newNode(t, withoutEngine)
			n.dialSurvivor = func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
			stop := run(t, n)
			req := backup.RecoverRequest{FromBackup: true, Secret: releasedFile(t, backupKeyFile), ListenAddr: freePort(t)}
			_, err := n.Recover(t.Context(), req, strings.NewReader(releasedFile(t, dir+"state.backup")))
			must(t, err)
			checkReleasedCluster(t, dir, n, stop)
		})
	}
}

// storedState reads the Raft log of a node that does not run, and so has changed nothing.
func storedState(t *testing.T, n *Node) *cluster.Snapshot {
	t.Helper()
	key, older, err := recovery.DiskKeys(n.keys)
	must(t, err)
	dir := filepath.Join(n.cfg.StateDir, statedir.RaftDir)
	s, err := raftstore.Salvage(dir, key, slog.New(slog.DiscardHandler), older...)
	must(t, err)
	return s.State.Snapshot()
}

// checkContent compares a release's files with content.txt, which lists the others by how they differ from the state.
func checkContent(t *testing.T, dir string, snap *cluster.Snapshot) {
	t.Helper()
	state := objectLines(snap)
	lines := slices.Concat(
		[]string{"# state.tar.gz"}, state,
		[]string{"# What follows from it"}, meaningLines(snap),
		[]string{"# state.backup"}, backupLines(t, strings.NewReader(releasedFile(t, dir+"state.backup")), state),
	)
	// The first releases have no such files. content.txt notices if one is lost.
	if file, err := os.Open(dir + "recording.jsonl.gz"); err == nil {
		defer file.Close()
		lines = append(lines, "# recording.jsonl.gz")
		for frame, err := range recording.Read(file) {
			must(t, err)
			lines = append(lines, "frame of "+valueText(reflect.ValueOf(frame.Time)))
			lines = append(lines, "managers "+valueText(reflect.ValueOf(frame.Managers)))
			lines = append(lines, differences(state, objectLines(frame.Snapshot))...)
		}
	}
	if file, err := os.Open(dir + "full.backup"); err == nil {
		defer file.Close()
		lines = append(lines, "# full.backup, from before the worker failed")
		lines = append(lines, fullBackupLines(t, file, state)...)
	}
	text := strings.Join(lines, "\n") + "\n"
	if *updateContent {
		must(t, os.WriteFile(dir+"content.txt", []byte(text), 0o644))
	}
	if want := releasedFile(t, dir+"content.txt"); text != want {
		t.Errorf("the files are read differently than %scontent.txt says:\n%s",
			dir, strings.Join(differences(strings.Split(want, "\n"), strings.Split(text, "\n")), "\n"))
	}
}

func backupLines(t *testing.T, file io.Reader, state []string) []string {
	t.Helper()
	secret, err := backup.ParseSecret(releasedFile(t, backupKeyFile))
	must(t, err)
	manifest, s, err := backup.Read(file, secret)
	must(t, err)
	return append(fieldTexts(reflect.ValueOf(*manifest)), differences(state, objectLines(s.State.Snapshot()))...)
}

func fullBackupLines(t *testing.T, file io.Reader, state []string) []string {
	t.Helper()
	r, err := archive.NewReader(file, strings.TrimSpace(releasedFile(t, backupKeyFile)))
	must(t, err)
	lines := fieldTexts(reflect.ValueOf(r.Index()))
	for {
		part, err := r.Next()
		if errors.Is(err, io.EOF) {
			return append(lines, fieldTexts(reflect.ValueOf(r.End()))...)
		}
		must(t, err)
		if part.State {
			lines = append(lines, backupLines(t, part, state)...)
		} else {
			lines = append(lines, "volume "+part.Volume.Title())
			lines = append(lines, fileLines(t, part)...)
		}
	}
}
