package projectmounts

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/opencontainers/go-digest"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stack/projectfiles"
)

// write creates files, written as "PATH=CONTENT PATH>TARGET".
func (n *node) write(dir, files string) {
	n.t.Helper()
	for file := range strings.FieldsSeq(files) {
		name, text, isFile := strings.Cut(file, "=")
		if !isFile {
			name, text, _ = strings.Cut(file, ">")
		}
		name = filepath.Join(dir, name)
		if n.must(os.MkdirAll(filepath.Dir(name), 0o755)); isFile {
			n.must(os.WriteFile(name, []byte(text), 0o644))
		} else {
			n.must(os.Symlink(text, name))
		}
	}
}

// filesIn returns what write takes.
func filesIn(dir string) string {
	var files []string
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, _ error) error {
		if target, err := os.Readlink(filepath.Join(dir, name)); err == nil {
			files = append(files, name+">"+target)
		} else if text, err := os.ReadFile(filepath.Join(dir, name)); err == nil {
			files = append(files, name+"="+string(text))
		}
		return nil
	})
	return strings.Join(files, " ")
}

// send gives the managers a directory.
func (n *node) send(files string) (id string) {
	dir := n.t.TempDir()
	n.write(dir, files)
	return n.sendDirectory(dir)
}

func (n *node) sendDirectory(dir string) (id string) {
	archive := new(bytes.Buffer)
	n.must(projectfiles.Pack(archive, dir))
	id = digest.FromBytes(archive.Bytes()).String()
	n.archives[id] = archive.Bytes()
	return id
}

func seeded(id string) []mount.Mount {
	o := &mount.VolumeOptions{Labels: map[string]string{cluster.LabelSeed: id}}
	return []mount.Mount{{Type: mount.TypeVolume, Source: "v", Target: "/app", VolumeOptions: o}}
}

func unadapted(string, fs.FileInfo) error { return nil }

func (n *node) data() string { return filepath.Join(n.volumes, "v", "_data") }

// start does what a task with that seed does before its container starts.
func (n *node) start(id string, setAccess SetAccessFunc) error {
	n.must(n.Provide(n.t.Context(), "t", seeded(id), unadapted))
	return n.BringEdits(n.t.Context(), seeded(id), setAccess)
}

func (n *node) expect(files string) {
	n.t.Helper()
	if got := filesIn(n.data()); got != files {
		n.t.Fatalf("the volume has %q, want %q", got, files)
	}
}

func (n *node) warning(id string) string {
	return strings.Join(n.Warnings(n.t.Context(), "web", seeded(id)), "")
}

func TestEditsArriveAndAreRolledBack(t *testing.T) {
	n := newNode(t)
	versions := []string{
		"a=1 d/x=1 same=1", "a=2 d/y=2 new/in/z=2 same=1", "a/b=3 d=3 same=1", "a>same d/x=1 same=1",
		"d>e e/x=1 same=1", "a=1 d/x=1 same=1",
	}
	n.must(n.start(n.send(versions[0]), unadapted))
	dir, _ := os.Stat(n.data())
	same, _ := os.Stat(filepath.Join(n.data(), "same"))
	for _, files := range versions[1:] {
		clear(n.archives) // as after 'stack rm'
		id := n.send(files)
		if !strings.Contains(n.warning(id), "NOT deployed") {
			t.Errorf("%s counts as deployed too early", files)
		}
		n.must(n.obstacle(t.Context(), "v", id), n.start(id, unadapted))
		if n.expect(files); n.warning(id) != "" {
			t.Error(n.warning(id))
		}
	}
	dirNow, _ := os.Stat(n.data())
	sameNow, _ := os.Stat(filepath.Join(n.data(), "same"))
	if left := beside(n.data(), ""); !os.SameFile(dir, dirNow) || !os.SameFile(same, sameNow) || len(left) != 3 {
		t.Errorf("running containers would lose the directory or a file, or rubbish is left: %v", left)
	}
}

func TestAVolumeHasOnlyItsSeedUntilATaskWritesData(t *testing.T) {
	for written, want := range map[string]bool{
		"": true, "d/__pycache__/x.pyc=1": true, "d/upload=1": false, "a=2": false,
	} {
		n := newNode(t)
		n.must(n.start(n.send("a=1 d/x=1"), unadapted))
		if n.write(n.data(), written); n.HasOnlySeed(t.Context(), "v") != want {
			t.Errorf("after writing %q, want %t", written, want)
		}
	}
}

func TestChangedVolumeKeepsItsFiles(t *testing.T) {
	for says, change := range map[string]func(n *node){
		`changed "a"`:     func(n *node) { n.write(n.data(), "a=9") },
		`changed "d/new"`: func(n *node) { n.write(n.data(), "d/new=9") },
		`changed "lock"`:  func(n *node) { n.write(n.data(), "lock=") },
		`removed "d/x"`:   func(n *node) { n.must(os.Remove(filepath.Join(n.data(), "d/x"))) },
		"is unknown": func(n *node) {
			clear(n.archives)
			n.must(os.Remove(beside(n.data(), listingPrefix)[0]))
		},
	} {
		n := newNode(t)
		first := n.send("a=1 d/x=1")
		n.must(n.start(first, unadapted))
		change(n)
		before, second := filesIn(n.data()), n.send("a=2 d/new=2 d/x=2 lock=2")
		for _, err := range []error{n.obstacle(t.Context(), "v", second), n.start(second, unadapted)} {
			if err == nil || !strings.Contains(err.Error(), says) || !strings.Contains(n.warning(second), says) {
				t.Errorf("got %v and %q, want %s", err, n.warning(second), says)
			}
		}
		n.must(n.obstacle(t.Context(), "v", first), n.start(first, unadapted))
		n.expect(before)
	}
}

func TestMountPointsAreNoChange(t *testing.T) {
	n := newNode(t)
	n.must(n.start(n.send("a=1"), unadapted), os.MkdirAll(filepath.Join(n.data(), "node_modules"), 0o755))
	n.write(n.data(), "conf=")
	n.must(os.Chmod(filepath.Join(n.data(), "conf"), 0o755), n.start(n.send("a=2"), unadapted))
	n.expect("a=2 conf=")
	if _, err := os.Stat(filepath.Join(n.data(), "node_modules")); err != nil {
		t.Errorf("a running container has lost its mount: %v", err)
	}
}

// The edit calls setAccess for its files after it has found the volume unchanged. A task writes at that moment.
func TestWritesAfterTheCheckStay(t *testing.T) {
	for written, want := range map[string]string{
		"own=task":  "a=2 new=2 own=task",
		"a=task":    "a=task gone=1",
		"gone=task": "a=2 gone=task",
		"new=task":  "a=2 new=task",
	} {
		n := newNode(t)
		n.must(n.start(n.send("a=1 gone=1"), unadapted))
		second := n.send("a=2 new=2")
		err := n.start(second, func(string, fs.FileInfo) error {
			n.write(n.data(), written)
			return nil
		})
		arrives := written == "own=task"
		if n.expect(want); (err == nil) != arrives || (n.warning(second) == "") != arrives {
			t.Errorf("%s: got %v and %q", written, err, n.warning(second))
		}
	}
}

func TestFileThatIsOpenForWritingStays(t *testing.T) {
	n := newNode(t)
	n.must(n.start(n.send("a=1 db=1"), unadapted))
	db, err := os.OpenFile(filepath.Join(n.data(), "db"), os.O_WRONLY|os.O_APPEND, 0)
	n.must(err)
	if err := n.start(n.send("a=2 db=2"), unadapted); err == nil {
		t.Error("the file was replaced")
	}
	_, err = db.WriteString("task")
	n.must(err, db.Close())
	n.expect("a=1 db=1task")
}

func TestEditIsCompletedAfterAPowerCut(t *testing.T) {
	for _, want := range []string{"a=1 b=1 gone=1", "a=2 b=2 new=2", "a=3"} {
		n := newNode(t)
		first, second := n.send("a=1 b=1 gone=1"), n.send("a=2 b=2 new=2")
		n.must(n.start(first, unadapted), setSeeds(n.data(), first, second), os.Remove(filepath.Join(n.data(), "gone")))
		n.write(n.data(), "a=2")
		aside := filepath.Join(filepath.Dir(n.data()), asidePrefix+"cut")
		n.write(aside, "0=1 1=task")
		n.must(n.start(n.send(want), unadapted))
		if n.expect(want); filesIn(aside) != "1=task" {
			t.Errorf("aside is %q", filesIn(aside))
		}
	}
}

// An earlier release leaves only the label and the mark. A move brings the attribute, and no listing.
func TestEditReachesVolumeWithoutListing(t *testing.T) {
	n := newNode(t)
	n.must(n.start(n.send("a=1"), unadapted), unix.Removexattr(n.data(), seedAttribute))
	for _, files := range []string{"a=2", "a=3"} {
		n.must(os.Remove(beside(n.data(), listingPrefix)[0]), n.start(n.send(files), unadapted))
		n.expect(files)
	}
}

func TestEmptyVolumeWithoutSeedKeepsItsDirectory(t *testing.T) {
	n := newNode(t)
	n.must(n.start("", unadapted))
	mounted, err := os.OpenRoot(n.data())
	n.must(err, n.start(n.send("a=1"), unadapted), mounted.WriteFile("dump", []byte("task"), 0o644), mounted.Close())
	n.expect("a=1 dump=task")
}

// obstacle returns why a volume cannot get a seed, if nothing is known of the edit.
func (s *Store) obstacle(ctx context.Context, name, id string) error {
	if why := s.CheckEdit(ctx, name, api.EditRequest{Seed: id}).Obstacle; why != "" {
		return errors.New(why)
	}
	return nil
}

// Running containers would lose a file that is replaced, if they mount it.
func TestAListingOf06ReplacesNoUnchangedFile(t *testing.T) {
	n := newNode(t)
	first := n.send("a=1 same=1")
	n.must(n.start(first, unadapted))
	stored, _ := StoredListing(n.data(), first)
	for path, file := range stored {
		file.Text = false
		stored[path] = file
	}
	var encoded bytes.Buffer
	n.must(gob.NewEncoder(&encoded).Encode(stored))
	n.must(os.WriteFile(listingFile(n.data(), first), encoded.Bytes(), 0o600))

	before, _ := os.Stat(filepath.Join(n.data(), "same"))
	n.must(n.start(n.send("a=2 same=1"), unadapted))
	n.expect("a=2 same=1")
	if after, _ := os.Stat(filepath.Join(n.data(), "same")); !os.SameFile(before, after) {
		t.Error("the unchanged file was replaced")
	}
}
