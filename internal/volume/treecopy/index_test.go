package treecopy

import (
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A name, however short-lived, could outlast a power cut. It would also change the directory's time.
func TestAScratchFileNeverHasAName(t *testing.T) {
	dir, before := t.TempDir(), time.Unix(1, 0)
	probe, err := os.OpenFile(dir, os.O_RDWR|unix.O_TMPFILE, 0o600)
	if err != nil {
		t.Skip("the file system has no unnamed files:", err)
	}
	probe.Close()
	must(t, os.Chtimes(dir, before, before))
	f, err := scratchFile(dir)
	must(t, err)
	defer f.Close()
	info, err := os.Stat(dir)
	must(t, err)
	if !info.ModTime().Equal(before) {
		t.Error("the directory has had an entry")
	}
}
