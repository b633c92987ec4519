package imagepush

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file reads an image blob by blob from Docker's containerd store, which avoids a full "docker save". The blobs go
// into the spool, a temporary file (spool.go), from which they are uploaded to the cluster.

// CopyBlob writes one blob of a source.
type CopyBlob func(to io.Writer, digest string) error

// readBlobs returns the files that the image's archive would have, without reading the large layers that the cluster
// has. Each digest is named by a blob that was checked before, beginning with the id, so the result is that image.
func (s *spool) readBlobs(copyBlob CopyBlob, id string) (savedFiles, error) {
	files, root := make(savedFiles), oci.Descriptor{Digest: digest.Digest(id)}
	for todo := []oci.Descriptor{root}; len(todo) > 0; todo = todo[1:] {
		d := todo[0]
		if _, seen := files[blobPath(d)]; seen || isAttestation(d) {
			continue
		}
		var n node
		err := s.addBlobs(files, copyBlob, d)
		if err == nil {
			err = files.decode(blobPath(d), &n)
		}
		if err == nil && n.Config.Digest != "" {
			err = s.addBlobs(files, copyBlob, slices.Insert(n.Layers, 0, n.Config)...)
		}
		if err != nil && !errors.Is(err, errAbsent) { // the store has only some platforms
			return nil, err
		}
		if todo = append(todo, n.Manifests...); d.Digest == root.Digest {
			root.MediaType = cmp.Or(n.MediaType, oci.MediaTypeImageManifest) // only OCI's may leave it out
		}
	}
	files[oci.ImageIndexFile] = jsonPart("", oci.Index{Manifests: []oci.Descriptor{root}})
	return files, nil
}

func (s *spool) addBlobs(files savedFiles, copyBlob CopyBlob, blobs ...oci.Descriptor) error {
	for _, d := range blobs {
		if blobPath(d) == "" || len(files) >= maxFiles {
			return fmt.Errorf("blob %q has no valid digest, or is one too many", d.Digest)
		}
		p := part{Blob: cluster.Blob{Digest: d.Digest.String(), Size: d.Size}}
		stored, err := s.isStored(p.Blob)
		if err != nil {
			return err
		}
		if !stored {
			w, verifier := io.NewOffsetWriter(s.file, s.end), d.Digest.Verifier()
			if err := copyBlob(io.MultiWriter(spoolWriter{w}, verifier), p.Digest); err != nil {
				return err
			}
			if !verifier.Verified() {
				return fmt.Errorf("blob %s is damaged", d.Digest)
			}
			p.Size, _ = w.Seek(0, io.SeekCurrent) // this cannot fail
			p.content, s.end = io.NewSectionReader(s.file, s.end, p.Size), s.end+p.Size
		}
		files[blobPath(d)] = p
	}
	return nil
}
