package recovery

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/miniswarm/miniswarm/node/internal/statedir"
)

// The recovered cluster may lack the images, and a worker deletes its own.
func TestFormerManagerKeepsItsImages(t *testing.T) {
	dir := t.TempDir()
	images := filepath.Join(dir, statedir.ImagesDir)
	err := errors.Join(os.Mkdir(images, 0o700), os.WriteFile(filepath.Join(images, "blob"), []byte("layer"), 0o600))
	for _, name := range replacedNames {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	if err := errors.Join(err, KeepManager(dir), os.RemoveAll(images)); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(filepath.Join(dir, FormerManagerDir, statedir.ImagesDir, "blob")); string(got) != "layer" {
		t.Errorf("the copy has %q: %v", got, err)
	}
}

func TestEarlierCopyOfAManagerIsSetAside(t *testing.T) {
	dir := t.TempDir()
	for _, content := range []string{"first", "second"} {
		var err error
		for _, name := range replacedNames {
			path := filepath.Join(dir, name)
			err = errors.Join(err, os.RemoveAll(path), os.WriteFile(path, []byte(content), 0o600))
		}
		if err := errors.Join(err, KeepManager(dir)); err != nil {
			t.Fatal(err)
		}
	}
	for parent, want := range map[string]string{AsideDir + "/1": "first", ".": "second"} {
		if got, err := os.ReadFile(filepath.Join(dir, parent, FormerManagerDir, statedir.RaftDir)); string(got) != want {
			t.Errorf("the copy in %s has %q: %v", parent, got, err)
		}
	}
}
