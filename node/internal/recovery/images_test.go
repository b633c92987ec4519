package recovery

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
)

func TestImagesPushedAfterTheBackupAreNamed(t *testing.T) {
	dir, hex, state := t.TempDir(), strings.Repeat("1", 64), cluster.NewState()
	images := filepath.Join(dir, statedir.ImagesDir)
	if err := errors.Join(os.Mkdir(images, 0o700), os.WriteFile(filepath.Join(images, hex), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if got := imageWarnings(state.Snapshot(), dir, nil); len(got) != 1 || !strings.Contains(got[0], "deleted an hour") {
		t.Errorf("with a file that no image has: %q", got)
	}
	img := &cluster.Image{ID: "sha256:" + hex, Blobs: []cluster.Blob{{Digest: "sha256:" + hex}}}
	if _, err := state.Apply(&cluster.Txn{Changes: []cluster.Change{cluster.CreateOf(img)}}, 1); err != nil {
		t.Fatal(err)
	}
	if got := imageWarnings(state.Snapshot(), dir, nil); got != nil {
		t.Errorf("with a complete image: %q", got)
	}
}
