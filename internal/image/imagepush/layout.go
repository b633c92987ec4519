package imagepush

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/containerd/platforms"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
)

// This file finds an image's manifests and layers in the archive of "docker save".

// variant is an image for one platform.
type variant struct {
	platform oci.Platform
	// parts are the manifest, the configuration and the layers.
	parts []part
}

// errAbsent is the error for a file that the archive names, but does not have.
var errAbsent = errors.New("is missing")

// incompleteImageHint is the hint for an image whose layers the containerd store has only in unpacked form.
const incompleteImageHint = "Docker does not fetch a layer that it has unpacked already, so remove the image and all " +
	"images and containers that share its layers, then pull or build it again"

// node is a manifest or an index.
type node struct {
	oci.Manifest
	Manifests []oci.Descriptor
}

// variants returns what the archive has of the image with that id, and the platforms of which it has only a part.
func (f savedFiles) variants(id string) (found []variant, incomplete []string, err error) {
	var listed []struct {
		Config string
		Layers []string
	}
	err = f.decode("manifest.json", &listed)
	if err == nil && len(listed) != 1 {
		err = fmt.Errorf("manifest.json has %d images instead of one", len(listed))
	}
	// The classic store has no manifests. Writing one here gives the same digest with all versions of Docker.
	if _, hasIndex := f[oci.ImageIndexFile]; !hasIndex || err == nil && f[path.Clean(listed[0].Config)].Digest == id {
		if err != nil {
			return nil, nil, err
		}
		v, err := f.classic(listed[0].Config, listed[0].Layers)
		return []variant{v}, nil, err
	}
	var index oci.Index
	if err := f.decode(oci.ImageIndexFile, &index); err != nil {
		return nil, nil, err
	}
	if found, incomplete, err = f.walk(index.Manifests); err == nil && len(found) == 0 {
		err = errors.New("it lacks layers of every platform; " + incompleteImageHint)
	}
	return found, incomplete, err
}

func (f savedFiles) classic(configPath string, layerPaths []string) (v variant, err error) {
	if err := f.decode(configPath, &v.platform); err != nil {
		return v, err
	}
	config := f[path.Clean(configPath)]
	config.MediaType = oci.MediaTypeImageConfig
	layers := make([]part, len(layerPaths))
	for i, name := range layerPaths {
		layer, ok := f[path.Clean(name)]
		if !ok {
			return v, fmt.Errorf("%q %w", name, errAbsent)
		}
		layer.MediaType = oci.MediaTypeImageLayer
		layers[i] = layer
	}
	v.parts = append([]part{manifestOf(config, layers...), config}, layers...)
	return v, nil
}

// walk returns the complete images below these manifests and indexes. The containerd store has only the platforms that
// were pulled or built.
func (f savedFiles) walk(todo []oci.Descriptor) (found []variant, incomplete []string, err error) {
	for seen := make(map[string]bool); len(todo) > 0; todo = todo[1:] {
		d := todo[0]
		if seen[blobPath(d)] || isAttestation(d) {
			continue
		}
		seen[blobPath(d)] = true
		var n node
		err := f.decode(blobPath(d), &n)
		if todo = append(todo, n.Manifests...); err == nil && n.Config.Digest != "" {
			var v variant
			v, err = f.manifest(d, n.Manifest)
			if err == nil && v.platform.OS != "" && v.platform.OS != "unknown" { // signatures have no platform
				found = append(found, v)
			} else if err != nil && d.Platform != nil {
				incomplete = append(incomplete, platforms.Format(*d.Platform))
			}
		}
		if err != nil && !errors.Is(err, errAbsent) {
			return nil, nil, err
		}
	}
	return found, incomplete, nil
}

func isAttestation(d oci.Descriptor) bool { return d.Platform != nil && d.Platform.OS == "unknown" }

func (f savedFiles) manifest(d oci.Descriptor, m oci.Manifest) (v variant, err error) {
	for _, d := range append([]oci.Descriptor{d, m.Config}, m.Layers...) {
		p, ok := f[blobPath(d)]
		if !ok {
			return v, errAbsent
		}
		p.MediaType = d.MediaType
		v.parts = append(v.parts, p)
	}
	return v, f.decode(blobPath(m.Config), &v.platform)
}

func blobPath(d oci.Descriptor) string {
	if d.Digest.Validate() != nil {
		return ""
	}
	return path.Join(oci.ImageBlobsDir, d.Digest.Algorithm().String(), d.Digest.Encoded())
}

func (f savedFiles) decode(name string, v any) error {
	p, ok := f[path.Clean(name)]
	if !ok {
		return fmt.Errorf("%q %w", name, errAbsent)
	}
	if p.Size > maxJSON {
		return fmt.Errorf("%q is larger than %d MiB", name, maxJSON>>20)
	}
	if err := json.NewDecoder(io.NewSectionReader(p.content, 0, p.Size)).Decode(v); err != nil {
		return fmt.Errorf("%q: %w", name, err)
	}
	return nil
}
