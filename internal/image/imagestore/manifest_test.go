package imagestore

import (
	"fmt"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestReadImage(t *testing.T) {
	c := contents{}
	index := func(manifests ...cluster.Blob) cluster.Blob { return c.addJSON(map[string]any{"manifests": manifests}) }
	amd, arm := c.manifest("linux", "amd64", "base", "base"), c.manifest("linux", "arm64", "base", "arm")
	root := index(index(amd, arm), c.manifest("unknown", "unknown", "attestation"))
	img, err := readImage(root, c.read)
	must(t, err)
	if got := fmt.Sprint(img.Platforms); got != "[{amd64 linux} {arm64 linux}]" || len(img.Blobs) != 11 ||
		img.Blobs[0] != root {
		t.Errorf("got the platforms %s and the blobs %v", got, img.Blobs)
	}
	if img, err := readImage(c.manifest("", "", "files"), c.read); err != nil || len(img.Platforms) > 0 {
		t.Errorf("a project's files have the platforms %v: %v", img.Platforms, err)
	}
	both := c.addJSON(map[string]any{"manifests": []cluster.Blob{amd}, "layers": []cluster.Blob{blobOf("other")}})
	hidesArm := c.addJSON(map[string]any{"config": c.add("{}"), "layers": []cluster.Blob{arm}})
	for want, root := range map[string]cluster.Blob{
		"absent":             index(amd, blobOf("other")),
		"neither a manifest": index(),
		"and an index":       both,
		"and a part of one":  index(hidesArm, arm),
		"cannot read":        c.add("text"),
		"two sizes":          index(amd, cluster.Blob{Digest: amd.Digest, Size: 1}),
		"invalid digest":     index(cluster.Blob{Digest: "md5:1"}),
		"larger than 4 MiB":  {Digest: amd.Digest, Size: maxDescription + 1},
	} {
		_, err := readImage(root, c.read)
		wantError(t, err, want)
	}
}

// Every digest of an accepted image is safe as a file's name.
func FuzzReadImage(f *testing.F) {
	c := contents{}
	manifest := c.manifest("linux", "amd64", "layer")
	f.Add(c[manifest])
	f.Add(c[c.addJSON(map[string]any{"manifests": []cluster.Blob{manifest}})])
	f.Fuzz(func(t *testing.T, content string) {
		c := contents{}
		c.manifest("linux", "amd64", "layer")
		if img, err := readImage(c.add(content), c.read); err == nil {
			must(t, checkBlobs(img.Blobs...))
		}
	})
}
