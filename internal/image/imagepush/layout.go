package imagepush

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
)

// variant is an image for one platform.
type variant struct {
	platform oci.Platform
	// parts are the manifest, the configuration and the layers.
	parts []part
}

// errAbsent is the error for a file that the archive names, but does not have.
var errAbsent = errors.New("is missing")

// variants returns what the archive has of the image with that id.
func (f savedFiles) variants(id string) ([]variant, error) {
	var listed []struct {
		Config string
		Layers []string
	}
	err := f.decode("manifest.json", &listed)
	if err == nil && len(listed) != 1 {
		err = fmt.Errorf("manifest.json has %d images instead of one", len(listed))
	}
	// The classic store has no manifests. Writing one here gives the same digest with all versions of Docker.
	if _, hasIndex := f[oci.ImageIndexFile]; !hasIndex || err == nil && f[path.Clean(listed[0].Config)].Digest == id {
		if err != nil {
			return nil, err
		}
		v, err := f.classic(listed[0].Config, listed[0].Layers)
		return []variant{v}, err
	}
	var index oci.Index
	if err := f.decode(oci.ImageIndexFile, &index); err != nil {
		return nil, err
	}
	found, err := f.walk(index.Manifests)
	if err == nil && len(found) == 0 {
		err = errors.New("it lacks layers of every platform; remove the image from Docker, and pull or build it again")
	}
	return found, err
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
func (f savedFiles) walk(todo []oci.Descriptor) (found []variant, err error) {
	for seen := make(map[string]bool); len(todo) > 0; todo = todo[1:] {
		d := todo[0]
		if seen[blobPath(d)] || d.Platform != nil && d.Platform.OS == "unknown" { // an attestation
			continue
		}
		seen[blobPath(d)] = true
		var node struct {
			oci.Manifest
			Manifests []oci.Descriptor
		}
		err := f.decode(blobPath(d), &node)
		if todo = append(todo, node.Manifests...); err == nil && node.Config.Digest != "" {
			var v variant
			v, err = f.manifest(d, node.Manifest)
			if err == nil && v.platform.OS != "" && v.platform.OS != "unknown" { // signatures have no platform
				found = append(found, v)
			}
		}
		if err != nil && !errors.Is(err, errAbsent) {
			return nil, err
		}
	}
	return found, nil
}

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
