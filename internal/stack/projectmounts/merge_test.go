package projectmounts

import (
	"bytes"
	"encoding/gob"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stack/projectfiles"
)

// deployDirectory starts a task with a directory, and checks that the node has predicted the result without its files.
func (n *node) deployDirectory(dir string) api.EditCheck {
	n.t.Helper()
	files, err := projectfiles.List(dir)
	id := n.sendDirectory(dir)
	archive := n.archives[id]
	delete(n.archives, id)
	before := n.CheckEdit(n.t.Context(), "v", api.EditRequest{Seed: id, Listing: files})
	n.archives[id] = archive
	n.must(err)
	err = n.start(id, unadapted)
	after := n.CheckEdit(n.t.Context(), "v", api.EditRequest{Seed: id, Deployed: true})
	if before.Obstacle != after.Obstacle || !slices.Equal(before.Withheld, after.Withheld) ||
		(err == nil) != (after.Obstacle == "") {
		n.t.Fatalf("predicted %+v, got %+v, %v", before, after, err)
	}
	return before
}

func (n *node) deploy(files string) api.EditCheck {
	n.t.Helper()
	dir := n.t.TempDir()
	n.write(dir, files)
	return n.deployDirectory(dir)
}

func writtenVolume(t *testing.T, seed, written string) *node {
	n := newNode(t)
	n.must(n.start(n.send(seed), unadapted))
	n.write(n.data(), written)
	return n
}

func TestEditOfAWrittenVolume(t *testing.T) {
	// An empty want means that the volume does not change. Control characters make a file binary.
	for name, c := range map[string]struct{ seed, written, next, want, withheld string }{
		"cache": {"__pycache__/a=\x01 a.py=1", "__pycache__/a=\x03",
			"__pycache__/a=\x02 a.py=2 p/__pycache__/b=\x02 p/b.py=",
			"__pycache__/a=\x03 a.py=2 p/b.py=", ""},
		"accounts": {"main.cf=1", "accounts.cf=t", "main.cf=2 new.cf=2", "accounts.cf=t main.cf=2 new.cf=2", ""},
		"log":      {"Caddyfile=1 a.log=1", "a.log=t", "Caddyfile=2 a.log=2", "Caddyfile=2 a.log=t", ""},
		"assets": {"a.py=1 logo.png=\x01", "x=t", "a.py=2 i/j/new.png=\x02 logo.png=\x02",
			"a.py=2 i/j/new.png=\x02 logo.png=\x02 x=t", ""},
		"code and database": {"a.py=1 db=\x01", "db=\x03", "a.py=2 db=\x02 db-wal=", "a.py=2 db=\x03", "db db-wal"},
		"code and uploads": {"a.py=1 u/1.png=\x01", "u/2.jpg=\x03", "a.py=2 u/3.png=\x02",
			"a.py=2 u/1.png=\x01 u/2.jpg=\x03", "u/3.png u/1.png"},
		"key and database": {"db=\x01 key.json=1", "db=\x03", "db=\x02 key.json=2", "", "key.json db"},
		"deleted database": {"CURRENT=1 db=\x01", "x=t", "CURRENT=2", "", "CURRENT db"},
		"emptied database": {"db=\x01", "x=t", "db=", "", "db"},
		"deleted uploads":  {"1.jpg=\x01 2.txt=1 3.html=1 4=1", "5.jpg=\x03", "4=1", "", "1.jpg 2.txt 3.html"},
		"replaced upload":  {"a/1.jpg=\x01", "b/2.jpg=\x03", "a/1.jpg=\x02", "", "a/1.jpg"},
		"local records":    {"1.ics=1", "2.ics=t", "1.ics=1 3.ics=2", "", "3.ics"},
		"conflict":         {"a.py=1 b.py=1", "b.py=t", "a.py=2 b.py=2", "", "a.py b.py"},
		"same new name":    {"a=1", "b=t", "a=1 b=2", "", "b"},
		"link as parent":   {"e/a=1", "d>e", "d/b.py=2 e/a=1", "", "d/b.py d"},
	} {
		t.Run(name, func(t *testing.T) {
			n := writtenVolume(t, c.seed, c.written)
			if c.want == "" {
				c.want = filesIn(n.data())
			}
			check := n.deploy(c.next)
			if n.expect(c.want); strings.Join(check.Withheld, " ") != c.withheld {
				t.Errorf("got %+v, want %q withheld", check, c.withheld)
			}
		})
	}
}

func TestAPersonsEditIsToldFromACopyOfTheData(t *testing.T) {
	for name, c := range map[string]struct{ seed, written, next, authored string }{
		"model and labels": {"labels.txt=1 m1=\x01", "x=t", "labels.txt=2 m1=\x01 m2=\x02", "labels.txt"},
		"new config":       {"db=\x01", "db=\x03", "a.conf=2 db=\x02", "a.conf"},
		"conflict":         {"a.py=1", "a.py=t", "a.py=2", "a.py"},
		"beside code":      {"a.ini=1 a.py=1", "a.ini=t", "a.ini=2 a.py=2", "a.ini"},
		"deployed code":    {"a.py=1 db=\x01", "db=\x03", "a.py=2 db=\x02", ""},
		"database":         {"CURRENT=1 db=\x01", "CURRENT=t db=\x03", "CURRENT=2 db=\x02", ""},
		"new block":        {"wal=\x01", "wal=\x03", "b/chunks=\x02 b/meta.json=2 wal=\x02", ""},
		"state":            {"db.json=1", "db.json=t", "db.json=2", ""},
	} {
		check := writtenVolume(t, c.seed, c.written).deploy(c.next)
		if len(check.Withheld) == 0 || strings.Join(check.Authored, " ") != c.authored {
			t.Errorf("%s: got %+v, want %q", name, check, c.authored)
		}
	}
}

func TestMergeIsRolledBackAndRepeated(t *testing.T) {
	n := writtenVolume(t, "a.py=1 old.conf=1", "own=t")
	for _, step := range [][2]string{
		{"a.py=2 bad.conf=2 i.png=\x02", "a.py=2 bad.conf=2 i.png=\x02 old.conf=1 own=t"},
		{"a.py=1 old.conf=1", "a.py=1 i.png=\x02 old.conf=1 own=t"},
		{"a.py=3 i.png=\x03 old.conf=3", "a.py=3 i.png=\x03 old.conf=3 own=t"},
	} {
		n.deploy(step[0])
		n.expect(step[1])
		n.must(os.Remove(beside(n.data(), listingPrefix)[0])) // as after a move
	}
}

func TestDownloadedFilesStayProtected(t *testing.T) {
	n := writtenVolume(t, "accounts=1 main.cf=1", "accounts=t upload.json=t")
	const downloaded = "accounts=t main.cf=2 upload.json=t"
	for _, files := range []string{downloaded, "accounts=t main.cf=2", "accounts=1 main.cf=2"} {
		n.deploy(files)
		n.expect(downloaded)
	}
}

func TestHotfixInTheProjectResolvesAConflict(t *testing.T) {
	n := writtenVolume(t, "a.py=1", "a.py=hotfix")
	if check := n.deploy("a.py=hotfix"); check.SameAs != "" {
		t.Errorf("the service would keep its old seed: %+v", check)
	}
	n.deploy("a.py=3")
	n.expect("a.py=3")
}

func TestManualCopyOfABinaryFileUnblocksTheEdit(t *testing.T) {
	n := writtenVolume(t, "a.conf=1 a.jar=\x01", "own=t")
	const next = "a.conf=2 a.jar=\x02 b.jar=\x02"
	n.write(n.data(), "a.jar=\x02")
	n.deploy(next)
	n.expect("a.conf=1 a.jar=\x02 own=t")
	n.write(n.data(), "b.jar=\x02")
	n.deploy(next)
	n.expect(next + " own=t")
}

func TestOtherCacheIsNoEdit(t *testing.T) {
	n := writtenVolume(t, "a.py=1", "__pycache__/a=\x03")
	if check := n.deploy("__pycache__/b=\x02 a.py=1"); check.SameAs != n.send("a.py=1") || len(check.Withheld) > 0 {
		t.Errorf("got %+v", check)
	}
}

func TestMergeBesideRelease06(t *testing.T) {
	n := writtenVolume(t, "a.py=1 db=\x01", "db=\x03")
	var old map[string]struct {
		Content  string
		Mode     fs.FileMode
		UID, GID uint32
	}
	file, rewritten := beside(n.data(), listingPrefix)[0], new(bytes.Buffer)
	text, err := os.ReadFile(file)
	n.must(err, gob.NewDecoder(bytes.NewReader(text)).Decode(&old))
	n.must(gob.NewEncoder(rewritten).Encode(old), os.WriteFile(file, rewritten.Bytes(), 0o600))
	if n.obstacle(t.Context(), "v", n.send("a.py=2 db=\x01")) == nil {
		t.Error("an old command would report an edit that nobody has checked as deployed")
	}
	n.deploy("a.py=2 db=\x01")
	n.expect("a.py=2 db=\x03")
}

func TestWriteDuringAMergeIsKeptAndReported(t *testing.T) {
	n := writtenVolume(t, "a.conf=1", "own=t")
	f, err := os.OpenFile(filepath.Join(n.data(), "a.conf"), os.O_WRONLY, 0)
	n.must(err)
	req := api.EditRequest{Seed: n.send("a.conf=2"), Deployed: true}
	if n.start(req.Seed, unadapted) == nil || n.CheckEdit(t.Context(), "v", req).Obstacle == "" {
		t.Error("a file that is open for writing counts as replaced")
	}
	n.must(f.Close())
	n.deploy("a.conf=2")
	n.expect("a.conf=2 own=t")
}

func TestOnlyLimitedRootGetsAccessToAnUnusedVolume(t *testing.T) {
	for limited, want := range map[bool]fs.FileMode{true: 0o775, false: 0o700} {
		n := newNode(t)
		for _, want := range []fs.FileMode{want, 0o700} { // the second task finds data
			n.must(n.start("", unadapted), os.Chmod(n.data(), 0o700))
			n.write(n.data(), "a=1")
			n.must(n.FirstUse(t.Context(), "v", limited, os.Getuid()+1, os.Getgid()))
			info, err := os.Stat(n.data())
			if n.must(err); info.Mode().Perm() != want || int(info.Sys().(*syscall.Stat_t).Uid) != os.Getuid() {
				t.Errorf("limited %t: got %v, want %v and the same owner", limited, info.Mode(), want)
			}
		}
	}
}
