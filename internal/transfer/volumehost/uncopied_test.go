package volumehost

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLinksThatACopyDoesNotFollow(t *testing.T) {
	for text, leadsOut := range map[string]bool{
		"real":                 false,
		"BASE/app/data/real":   false,
		"BASE/disk/other":      true,
		"../other":             true,
		"BASE/disk/store/real": true, // another machine may lack the link to the disk
		"../store/real":        true,
		"../data/real":         true, // on this machine, that is another directory
	} {
		base := resolved(t.TempDir())
		for _, dir := range []string{"app", "disk/store/real", "disk/other", "disk/data/real"} {
			must(t, os.MkdirAll(filepath.Join(base, dir), 0o755))
		}
		root := filepath.Join(base, "app/data")
		must(t, os.Symlink("../disk/store", root))
		must(t, os.Symlink(strings.Replace(text, "BASE", base, 1), root+"/db"))
		if link := linkOut(root, root+"/db/wal"); (link != "") != leadsOut {
			t.Errorf("for a link to %s, got %q", text, link)
		}
	}
}
