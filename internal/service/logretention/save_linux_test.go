package logretention

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// The container is removed after Save, so every file must be on disk by then. A named pipe stands for a file that the
// disk does not take: it can be opened, but the kernel refuses to sync it.
func TestSaveSyncsEveryFileThatItWrote(t *testing.T) {
	const chunks = 3
	for failing := range chunks {
		withStore(t, 1<<30, func(s fixture) {
			err := s.Save(task("web", "a"), func(each func(protocol.LogMessage) error) error {
				for n := range chunks {
					time.Sleep(week / fileShare) // each chunk gets a file of its own
					if err := logOf(time.Now(), chunkSize, nil, n)(each); err != nil {
						s.t.Fatal(err)
					}
				}
				files, err := s.files()
				if err != nil || len(files) != chunks {
					s.t.Fatalf("the chunks are in the files %v (%v)", files, err)
				}
				replaceWithPipe(s.t, filepath.Join(s.dir, files[failing].name))
				return nil
			})
			if !errors.Is(err, syscall.EINVAL) {
				s.t.Errorf("file %d cannot be synced, but Save returns %v", failing, err)
			}
		})
	}
}

func replaceWithPipe(t testing.TB, path string) {
	if err := errors.Join(os.Remove(path), syscall.Mkfifo(path, 0o600)); err != nil {
		t.Fatal(err)
	}
	writer, err := os.OpenFile(path, os.O_RDWR, 0) // without a writer, opening the pipe would block
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = writer.Close() })
}
