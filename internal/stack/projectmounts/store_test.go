package projectmounts

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/volume"
	"github.com/opencontainers/go-digest"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/stack/projectfiles"
)

// node is the managers and the engine of a store. The managers keep a directory with a file "a", and what send adds.
type node struct {
	*Store
	t        *testing.T
	volumes  string
	archives map[string][]byte
	labels   map[string]map[string]string // by volume
	reads    atomic.Int32
	damage   error // what a read ends with
}

var filesID = digest.FromString("files").String()

func newNode(t *testing.T) *node {
	n, project := &node{t: t, volumes: t.TempDir()}, t.TempDir()
	n.Store = New(filepath.Join(t.TempDir(), "files"), n, n)
	var archive bytes.Buffer
	n.must(os.WriteFile(filepath.Join(project, "a"), []byte("sent"), 0o644), projectfiles.Pack(&archive, project))
	n.archives, n.labels = map[string][]byte{filesID: archive.Bytes()}, map[string]map[string]string{}
	return n
}

func (n *node) must(errs ...error) {
	n.t.Helper()
	if err := errors.Join(errs...); err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) Manifest(_ context.Context, id string) ([]byte, error) {
	if n.archives[id] == nil {
		return nil, errors.New("no manager has it")
	}
	return fmt.Appendf(nil, `{"layers":[{"digest":%q}]}`, id), nil
}

// Read begins with a broken copy, as a fetcher may.
func (n *node) Read(_ context.Context, id string, use func(io.Reader) error) error {
	n.reads.Add(1)
	_ = use(bytes.NewReader(n.archives[id][:1026]))
	return errors.Join(use(bytes.NewReader(n.archives[id])), n.damage)
}

func (n *node) InspectVolume(_ context.Context, name string) (volume.Volume, error) {
	v := volume.Volume{Driver: "local", Mountpoint: filepath.Join(n.volumes, name, "_data"), Labels: n.labels[name]}
	if _, err := os.Stat(v.Mountpoint); err != nil {
		return v, cerrdefs.ErrNotFound
	}
	return v, nil
}

func (n *node) CreateVolume(ctx context.Context, name string, labels map[string]string) (volume.Volume, error) {
	v, err := n.InspectVolume(ctx, name)
	if err != nil {
		v.Labels, n.labels[name] = labels, labels
	}
	return v, os.MkdirAll(v.Mountpoint, 0o755)
}

func (n *node) provide(task string, m mount.Mount) (source string, err error) {
	mounts := []mount.Mount{m}
	err = n.Provide(n.t.Context(), task, mounts, func(string, fs.FileInfo) error { return nil })
	return mounts[0].Source, err
}

func content(dir string) string {
	text, _ := os.ReadFile(filepath.Join(dir, "a"))
	return string(text)
}

func TestFilesStayWhileTasksUseThem(t *testing.T) {
	n := newNode(t)
	m := mount.Mount{Type: mount.TypeBind, Source: cluster.SentSource("html", filesID), ReadOnly: true}
	n.damage = errors.New("damaged")
	if source, err := n.provide("t0", m); !errors.Is(err, n.damage) || content(source) != "" {
		t.Fatalf("damaged files are used: %v", err)
	}
	n.damage = nil
	sources, errs := make([]string, 4), make([]error, 4)
	var wg sync.WaitGroup
	for i := range sources {
		wg.Go(func() { sources[i], errs[i] = n.provide(fmt.Sprint("t", i), m) })
	}
	wg.Wait()
	m.ReadOnly = false
	own, err := n.provide("writer", m)
	n.must(errors.Join(errs...), err, os.WriteFile(filepath.Join(own, "a"), []byte("changed"), 0o644))
	n.must(n.Remove("t0", "t1", "t2", "writer"))
	if content(sources[3]) != "sent" || content(own) != "" || n.reads.Load() != 3 {
		t.Errorf("reader %q, writer %q, %d reads", content(sources[3]), content(own), n.reads.Load())
	}
	n.must(n.Remove(n.Tasks()...))
	if _, err := os.Stat(n.dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the directory is left: %v", err)
	}
	m.Source = cluster.SentSource("html", "sha256:../..")
	if _, err := n.provide("t", m); err == nil {
		t.Error("a path is taken for a digest")
	}
}

func TestVolumeIsSeededOnce(t *testing.T) {
	n := newNode(t)
	use := func(name, subpath string) (data string, err error) {
		_, err = n.provide("t", mount.Mount{Type: mount.TypeVolume, Source: name, VolumeOptions: &mount.VolumeOptions{
			Labels: map[string]string{cluster.LabelSeed: filesID}, Subpath: subpath,
		}})
		return filepath.Join(n.volumes, name, "_data"), err
	}
	n.damage = errors.New("damaged")
	if data, err := use("new", ""); err == nil || content(data) != "" {
		t.Fatal("a damaged seed is used")
	}
	n.damage = nil
	data, err := use("new", "")
	if n.must(err); content(data) != "sent" {
		t.Fatal("the volume has no seed")
	}
	n.must(os.Remove(filepath.Join(data, "a")))
	if _, err := use("new", "sub/folder"); err != nil || content(data) != "" {
		t.Errorf("an emptied volume is seeded again: %v", err)
	}
	n.must(os.Remove(filepath.Join(data, "sub/folder")), os.Symlink(t.TempDir(), filepath.Join(data, "link")))
	if _, err := use("new", "link/out"); err == nil {
		t.Error("a subpath is created outside the volume")
	}
	moved, err := n.CreateVolume(t.Context(), "moved", nil)
	n.must(err, os.WriteFile(filepath.Join(moved.Mountpoint, "a"), []byte("data"), 0o644))
	if data, err := use("moved", ""); err != nil || content(data) != "data" {
		t.Errorf("data is overwritten: %v", err)
	}
}

func TestDirectoryIsCreatedOnlyForANewVolume(t *testing.T) {
	n, directory := newNode(t), filepath.Join(t.TempDir(), "srv", "data")
	m := mount.Mount{Type: mount.TypeVolume, Source: "v", VolumeOptions: &mount.VolumeOptions{
		Labels:       map[string]string{cluster.LabelCreateFolder: "true"},
		DriverConfig: &mount.Driver{Options: map[string]string{"device": directory}},
	}}
	_, err := n.provide("t", m)
	_, createErr := n.CreateVolume(t.Context(), "v", nil)
	n.must(err, createErr, os.Remove(directory))
	if _, err := n.provide("t", m); err == nil {
		t.Error("an empty directory takes the place of one that has gone")
	}
}
