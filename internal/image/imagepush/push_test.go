package imagepush

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// fakeCluster checks uploads and commits as the managers do.
type fakeCluster struct {
	mu     sync.Mutex
	blobs  map[string][]byte
	stored []api.Image
}

func newCluster() *fakeCluster { return &fakeCluster{blobs: make(map[string][]byte)} }

func (c *fakeCluster) Missing(_ context.Context, blobs ...cluster.Blob) ([]cluster.Blob, error) {
	return slices.DeleteFunc(slices.Clone(blobs), func(b cluster.Blob) bool { return c.blobs[b.Digest] != nil }), nil
}

func (c *fakeCluster) Upload(_ context.Context, b cluster.Blob, content io.Reader) error {
	data, err := io.ReadAll(content)
	if err != nil || digest.FromBytes(data).String() != b.Digest || int64(len(data)) != b.Size {
		return fmt.Errorf("blob %s is damaged: %v", b.Digest, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.blobs[b.Digest] = data
	return nil
}

func (c *fakeCluster) Commit(_ context.Context, root cluster.Blob, names ...string) (api.CommitResponse, error) {
	image := api.Image{ID: root.Digest, Names: names, Blobs: []cluster.Blob{root}}
	for i := 0; i < len(image.Blobs); i++ {
		b := image.Blobs[i]
		if c.blobs[b.Digest] == nil || b.MediaType == "" {
			return api.CommitResponse{}, fmt.Errorf("blob %+v is missing, or has no type", b)
		}
		var node struct {
			Manifests, Layers []cluster.Blob
			Config            cluster.Blob
		}
		_ = json.Unmarshal(c.blobs[b.Digest], &node) // layers are no JSON
		image.Blobs = slices.Concat(image.Blobs, node.Manifests, node.Layers)
		if node.Config.Digest != "" {
			image.Blobs, image.Platforms = append(image.Blobs, node.Config), slices.Grow(image.Platforms, 1)
			image.Platforms = image.Platforms[:len(image.Platforms)+1]
			_ = json.Unmarshal(c.blobs[node.Config.Digest], &image.Platforms[len(image.Platforms)-1])
		}
	}
	c.stored = append(c.stored, image)
	return api.CommitResponse{Image: image}, nil
}

// saved is an image of a fakeDocker.
type saved struct {
	id      string
	archive []byte
	// single is set if Docker also gives the blobs of the archive one by one.
	single bool
}

type fakeDocker struct {
	images []saved // their names are their indexes
	saves  int
	copied int64 // bytes of single blobs
}

func (d *fakeDocker) ID(_ context.Context, image string) (string, error) {
	return d.images[image[0]-'0'].id, nil
}

func (d *fakeDocker) Save(_ context.Context, id string, read func(io.Reader) error) error {
	d.saves++
	return read(bytes.NewReader(d.images[slices.IndexFunc(d.images, func(s saved) bool { return s.id == id })].archive))
}

func (d *fakeDocker) Blobs(_ context.Context, read func(CopyBlob) error) error {
	return read(func(to io.Writer, id string) error {
		for _, s := range d.images {
			files := tar.NewReader(bytes.NewReader(s.archive))
			for h, err := files.Next(); err == nil && s.single; h, err = files.Next() {
				if h.Name == blobPath(oci.Descriptor{Digest: digest.Digest(id)}) {
					d.copied += h.Size
					_, err := io.Copy(to, files)
					return err
				}
			}
		}
		return errAbsent
	})
}

// push returns the result, and how often an image had to be saved.
func (c *fakeCluster) push(t *testing.T, images ...saved) (Result, int, error) {
	t.Setenv("TMPDIR", t.TempDir())
	d := &fakeDocker{images: images}
	r, err := Push(t.Context(), d, c, Request{Images: []string{"0", "1"}[:len(images)], Kept: c.stored})
	if left, _ := os.ReadDir(os.TempDir()); len(left) > 0 {
		t.Errorf("the push has left %v", left)
	}
	return r, d.saves, err
}

func (c *fakeCluster) mustPush(t *testing.T, images ...saved) (Result, int) {
	t.Helper()
	r, saves, err := c.push(t, images...)
	if err != nil {
		t.Fatal(err)
	}
	return r, saves
}

// archive is a tar archive that is being written.
type archive struct {
	bytes.Buffer
	w *tar.Writer
}

func newArchive() *archive {
	a := &archive{}
	a.w = tar.NewWriter(a)
	return a
}

func (a *archive) add(name string, content any) []byte {
	data, ok := content.([]byte)
	if !ok {
		data, _ = json.Marshal(content)
	}
	_ = a.w.WriteHeader(&tar.Header{Name: name, Size: int64(len(data))})
	_, _ = a.w.Write(data)
	return data
}

func (a *archive) blob(mediaType string, content any) oci.Descriptor {
	data := newArchive().add("x", content)
	d := partOf(mediaType, data).descriptor()
	a.add(blobPath(d), data)
	return d
}

func (a *archive) manifest(arch string, layers ...string) oci.Descriptor {
	m := oci.Manifest{Config: a.blob(oci.MediaTypeImageConfig, configOf(arch, layers))}
	for _, l := range layers {
		m.Layers = append(m.Layers, a.blob(oci.MediaTypeImageLayerGzip, []byte(l)))
	}
	return a.blob(oci.MediaTypeImageManifest, m)
}

func (a *archive) end(id digest.Digest) saved {
	_ = a.w.Close()
	return saved{id: id.String(), archive: a.Bytes()}
}

func configOf(arch string, layers []string) []byte {
	system := "linux"
	if arch == "unknown" {
		system = arch
	}
	return fmt.Appendf(nil, `{"os":%q,"architecture":%q,"comment":%q}`, system, arch,
		digest.FromString(strings.Join(layers, " ")))
}

type listed struct {
	Config string
	Layers []string
}

// docker20 saves as Docker 20.10 does: a layer's name is not its digest, and a repeated layer is a link.
func docker20(arch string, layers ...string) saved {
	a, list := newArchive(), listed{Config: "config.json"}
	for i, l := range layers {
		name := fmt.Sprintf("%d/layer.tar", i)
		if list.Layers = append(list.Layers, name); slices.Index(layers, l) == i {
			a.add(name, []byte(l))
		} else {
			_ = a.w.WriteHeader(&tar.Header{
				Name: name, Typeflag: tar.TypeSymlink, Linkname: "../" + list.Layers[slices.Index(layers, l)],
			})
		}
	}
	id := digest.FromBytes(a.add(list.Config, configOf(arch, layers)))
	a.add("manifest.json", []listed{list})
	return a.end(id)
}

// docker25 saves as the classic store does from Docker 25 on.
func docker25(arch string, layers ...string) saved {
	a := newArchive()
	config := a.blob("", configOf(arch, layers))
	list := listed{Config: blobPath(config)}
	for _, l := range layers {
		list.Layers = append(list.Layers, blobPath(a.blob("", []byte(l))))
	}
	a.add("index.json", oci.Index{Manifests: []oci.Descriptor{a.manifest(arch, layers...)}})
	a.add("manifest.json", []listed{list})
	return a.end(config.Digest)
}

// containerd saves an index with these architectures, an absent one, one without its layer, and an attestation.
func containerd(attestation string, archs ...string) saved {
	a := newArchive()
	absent := partOf(oci.MediaTypeImageManifest, []byte("absent")).descriptor()
	incomplete := oci.Manifest{Config: a.blob("c", configOf("s390x", nil)), Layers: []oci.Descriptor{absent}}
	index := oci.Index{MediaType: oci.MediaTypeImageIndex, Manifests: []oci.Descriptor{
		absent, a.blob(oci.MediaTypeImageManifest, incomplete), a.manifest("unknown", attestation),
	}}
	index.Manifests[0].Platform = &oci.Platform{OS: "linux", Architecture: "riscv64"}
	index.Manifests[1].Platform = &oci.Platform{OS: "linux", Architecture: "s390x"}
	for _, arch := range archs {
		index.Manifests = append(index.Manifests, a.manifest(arch, "shared", arch))
	}
	root := a.blob(oci.MediaTypeImageIndex, index)
	a.add("index.json", oci.Index{Manifests: []oci.Descriptor{root}})
	return a.end(root.Digest)
}

var largeLayer = strings.Repeat("x", maxJSON+1)

func TestAllVersionsOfDockerGiveOneDigest(t *testing.T) {
	old, _ := newCluster().mustPush(t, docker20("amd64", "a", "b", "a"))
	now, _ := newCluster().mustPush(t, docker25("amd64", "a", "b", "a"))
	if old.Image.ID != now.Image.ID || len(old.Image.Blobs) != 5 {
		t.Errorf("got %+v and %+v, want one image of three layers", old.Image, now.Image)
	}
}

func TestOnlyWhatIsMissingTravels(t *testing.T) {
	for name, save := range map[string]func(string, ...string) saved{"20.10": docker20, "25": docker25} {
		c := newCluster()
		first, _ := c.mustPush(t, save("amd64", largeLayer, "1"))
		if r, saves := c.mustPush(t, save("amd64", largeLayer, "1")); r.Sent+int64(saves) != 0 ||
			r.Image.ID != first.Image.ID {
			t.Errorf("%s: the same image: %+v after %d saves", name, r, saves)
		}
		if r, _ := c.mustPush(t, save("amd64", largeLayer, "2")); r.Sent == 0 || r.Sent > 1000 {
			t.Errorf("%s: a small layer took %d bytes", name, r.Sent)
		}
		delete(c.blobs, digest.FromString(largeLayer).String())
		if r, _ := c.mustPush(t, save("amd64", largeLayer, "2")); r.Sent != int64(len(largeLayer)) {
			t.Errorf("%s: a lost layer took %d bytes", name, r.Sent)
		}
	}
}

func TestAnIndexHasWhatExists(t *testing.T) {
	c := newCluster()
	one, _ := c.mustPush(t, containerd("built today", "amd64"))
	if again, _ := c.mustPush(t, containerd("built tomorrow", "amd64")); again.Image.ID != one.Image.ID ||
		one.Image.Blobs[0].MediaType != oci.MediaTypeImageManifest {
		t.Errorf("one platform: got %+v, then %+v", one.Image, again.Image)
	}
	if two, _ := c.mustPush(t, containerd("", "arm64", "amd64")); fmt.Sprint(two.Image.Platforms) !=
		"[{amd64 linux} {arm64 linux}]" {
		t.Errorf("two platforms: got %+v", two.Image)
	}
	if _, _, err := c.push(t, containerd("")); err == nil || !strings.Contains(err.Error(), "lacks layers") {
		t.Errorf("no platform: %v", err)
	}
}

func TestAnIncompletePlatformIsNamed(t *testing.T) {
	image := containerd("", "amd64")
	for _, image.single = range []bool{false, true} {
		r, _ := newCluster().mustPush(t, image)
		if len(r.Notes) != 1 || !strings.Contains(r.Notes[0], "without linux/s390x, whose layers") {
			t.Errorf("single blobs %t: the notes are %q", image.single, r.Notes)
		}
	}
}

// built is an image of the containerd store that has no index.
func built(layers ...string) saved {
	a := newArchive()
	root := a.manifest("amd64", layers...)
	a.add("index.json", oci.Index{Manifests: []oci.Descriptor{root}})
	return a.end(root.Digest)
}

func TestSingleBlobsGiveTheImageOfTheArchive(t *testing.T) {
	for _, image := range []saved{built("a", "b", "a"), containerd("", "amd64"), containerd("", "amd64", "arm64")} {
		want, _ := newCluster().mustPush(t, image)
		image.single = true
		if got, saves := newCluster().mustPush(t, image); saves > 0 || !slices.Equal(got.Image.Blobs, want.Image.Blobs) {
			t.Errorf("got %+v after %d saves, want %+v", got.Image, saves, want.Image)
		}
	}
}

func TestALayerThatTheClusterHasIsNotRead(t *testing.T) {
	c, changed := newCluster(), built(largeLayer, "2")
	c.mustPush(t, built(largeLayer, "1"))
	changed.single = true
	d := &fakeDocker{images: []saved{changed}}
	r, err := Push(t.Context(), d, c, Request{Images: []string{"0"}})
	if err != nil || r.Image.ID != changed.id || d.saves > 0 || d.copied > 1000 {
		t.Errorf("got %+v, %v after %d saves and %d bytes", r, err, d.saves, d.copied)
	}
}

func TestSingleBlobsThatAreNotTheImageAreNotUsed(t *testing.T) {
	classic := docker25("amd64", "a") // BuildKit may have its configuration, whose digest is the id
	classic.single = true
	if r, saves := newCluster().mustPush(t, classic); saves != 1 || len(r.Image.Blobs) != 3 {
		t.Errorf("the classic store: got %+v after %d saves", r.Image, saves)
	}
	image := built("a")
	wrong := saved{archive: bytes.Replace(image.archive, []byte("amd64"), []byte("arm64"), 1), single: true}
	d := &fakeDocker{images: []saved{image, wrong}}
	if r, err := Push(t.Context(), d, newCluster(), Request{Images: []string{"0"}}); err != nil || d.saves != 1 {
		t.Errorf("a damaged blob: got %+v, %v after %d saves", r.Image, err, d.saves)
	}
}

func TestImagesOfSeveralPlatformsBecomeOne(t *testing.T) {
	c, amd, arm := newCluster(), docker20("amd64", "a"), docker20("arm64", "b")
	both, _ := c.mustPush(t, amd, arm)
	other, _ := newCluster().mustPush(t, arm, amd)
	if other.Image.ID != both.Image.ID || len(both.Image.Platforms) != 2 {
		t.Errorf("got %+v and %+v", both.Image, other.Image)
	}
	if one, _ := c.mustPush(t, amd); len(one.Image.Platforms) != 1 {
		t.Errorf("one of them alone: %+v", one.Image)
	}
}

func TestABrokenArchiveCommitsNothing(t *testing.T) {
	c, image := newCluster(), docker20("amd64", largeLayer)
	image.archive = image.archive[:1<<20]
	if _, _, err := c.push(t, image); !errors.Is(err, io.ErrUnexpectedEOF) || len(c.stored) > 0 {
		t.Errorf("got %v and %v", err, c.stored)
	}
}

func TestAFullTemporaryDirectoryIsNamed(t *testing.T) {
	closed, err := os.Create(filepath.Join(t.TempDir(), "f"))
	if err != nil || closed.Close() != nil {
		t.Fatal(err)
	}
	_, err = (&spool{file: closed}).read(bytes.NewReader(docker20("amd64", "a").archive))
	if err == nil || !strings.Contains(err.Error(), "TMPDIR") {
		t.Errorf("got %v", err)
	}
}

func TestFilesTravelOnce(t *testing.T) {
	c := newCluster()
	a, err := Files(t.Context(), func(w io.Writer) error {
		_, err := io.WriteString(w, "tar")
		return err
	})
	for _, isNew := range []bool{true, false} {
		if r, pushErr := a.Push(t.Context(), c, nil); err != nil || pushErr != nil || r.Image.ID != a.ID() ||
			(r.Sent > 0) != isNew {
			t.Errorf("new %t: %+v, %v, %v", isNew, r, err, pushErr)
		}
	}
}

func TestFilesThatChangeAreNotStored(t *testing.T) {
	for _, later := range []string{"", "two", "longer"} {
		content := "one"
		a, _ := Files(t.Context(), func(w io.Writer) error {
			_, err := io.WriteString(w, content)
			return err
		})
		content = later
		if _, err := a.Push(t.Context(), newCluster(), nil); !errors.Is(err, errChanged) {
			t.Errorf("with %q: got %v", later, err)
		}
	}
}

func TestReadingOfFilesCanBeInterrupted(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	_, err := Files(ctx, func(w io.Writer) error {
		_, err := w.Write(make([]byte, 1<<20))
		return err
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

func TestDockerSaysWhyItFails(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if _, err := (Docker{}).ID(t.Context(), "a"); err == nil || !strings.Contains(err.Error(), "install Docker") {
		t.Errorf("without docker: %v", err)
	}
	script := "#!/bin/sh\necho half an archive; echo no space left >&2; exit 1\n"
	if err := os.WriteFile(filepath.Join(dir, "docker"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	err := Docker{}.Save(t.Context(), "a", func(r io.Reader) error {
		_, err := new(spool).read(r)
		return err
	})
	if err == nil || !strings.Contains(err.Error(), "no space left") {
		t.Errorf("got %v", err)
	}
}

type memoryFile struct{ data []byte }

func (m *memoryFile) ReadAt(p []byte, off int64) (int, error) {
	return bytes.NewReader(m.data).ReadAt(p, off)
}

func (m *memoryFile) WriteAt(p []byte, off int64) (int, error) {
	if off > 1<<20 { // a sparse file
		return 0, io.ErrShortWrite
	}
	m.data = append(m.data[:off], p...)
	return len(p), nil
}

// Whatever the archive is, an image that comes out of it has a root and the bytes of all its parts.
func FuzzArchive(f *testing.F) {
	for _, s := range []saved{docker20("amd64", "a", "a"), docker25("amd64", "a"), containerd("", "amd64", "arm64")} {
		f.Add(s.id, s.archive)
	}
	f.Fuzz(func(t *testing.T, id string, data []byte) {
		s := &spool{file: &memoryFile{}, has: func(cluster.Blob) (bool, error) { return false, nil }}
		files, err := s.read(bytes.NewReader(data))
		if err != nil {
			return
		}
		variants, _, err := files.variants(id)
		if err != nil {
			return
		}
		for _, p := range join(variants) {
			content, err := io.ReadAll(io.NewSectionReader(p.content, 0, p.Size))
			if int64(len(content)) != p.Size {
				t.Errorf("%+v has %d bytes: %v", p.Blob, len(content), err)
			}
			// A digest that the archive states is checked by the daemon, so such a blob only has to be passed on as it is.
			name := "blobs/" + strings.Replace(p.Digest, ":", "/", 1)
			if digest.FromBytes(content).String() != p.Digest && !hasFile(data, name, content) {
				t.Errorf("%+v has the content %q", p.Blob, content)
			}
		}
	})
}

func hasFile(archive []byte, name string, content []byte) bool {
	for r := tar.NewReader(bytes.NewReader(archive)); ; {
		h, err := r.Next()
		if err != nil {
			return false
		}
		if data, _ := io.ReadAll(r); path.Clean(h.Name) == name && bytes.Equal(data, content) {
			return true
		}
	}
}
