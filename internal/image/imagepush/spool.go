package imagepush

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/opencontainers/go-digest"

	"github.com/miniswarm/miniswarm/cluster"
)

const (
	// maxJSON is the size of the largest manifest or configuration. Only larger files are surely layers.
	maxJSON = 4 << 20
	// maxFiles is far above what an image has: three files for each of at most 128 layers of a platform.
	maxFiles = 50_000
)

// spool puts the files of archives into one temporary file. An archive says only at its end what its files are.
type spool struct {
	file interface {
		io.ReaderAt
		io.WriterAt
	}
	// has reports whether the cluster already stores a blob. Large blobs that it stores are not written to the file.
	has func(cluster.Blob) (bool, error)

	end int64
}

// savedFiles are the files of an archive, by path.
type savedFiles map[string]part

// read reads an archive to its end.
func (s *spool) read(r io.Reader) (savedFiles, error) {
	files, links, buf := make(savedFiles), make(map[string]string), make([]byte, 256<<10)
	for archive := tar.NewReader(r); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, readError(err)
		}
		switch name := path.Clean(h.Name); {
		case len(files)+len(links) >= maxFiles:
			return nil, readError(fmt.Errorf("it has more than %d files", maxFiles))
		case h.Typeflag == tar.TypeSymlink: // Docker 20.10 saves a repeated layer so
			links[name] = path.Join(path.Dir(name), h.Linkname)
		case h.Typeflag == tar.TypeLink:
			links[name] = path.Clean(h.Linkname)
		case h.Typeflag == tar.TypeReg:
			if files[name], err = s.add(name, h.Size, archive, buf); err != nil {
				return nil, err
			}
		}
	}
	for name, target := range links {
		if _, isLink := links[target]; !isLink && files[target].Digest != "" {
			files[name] = files[target]
		}
	}
	return files, nil
}

func (s *spool) add(name string, size int64, content io.Reader, buf []byte) (part, error) {
	p := part{Blob: cluster.Blob{Size: size}}
	// In an OCI layout the name is the digest. The daemon checks it.
	hex, isBlob := strings.CutPrefix(name, "blobs/sha256/")
	hash := digest.SHA256.Digester()
	if isBlob = isBlob && digest.SHA256.Validate(hex) == nil; isBlob {
		p.Digest = "sha256:" + hex
		if stored, err := s.isStored(p.Blob); stored || err != nil {
			return p, err
		}
	} else {
		content = io.TeeReader(content, hash.Hash())
	}
	if _, err := io.CopyBuffer(spoolWriter{io.NewOffsetWriter(s.file, s.end)}, content, buf); err != nil {
		if errors.Is(err, errSpool) {
			return p, err
		}
		return p, readError(err)
	}
	if !isBlob {
		p.Digest = hash.Digest().String()
		if stored, err := s.isStored(p.Blob); stored || err != nil {
			return p, err // the next file overwrites it
		}
	}
	p.content = io.NewSectionReader(s.file, s.end, size)
	s.end += size
	return p, nil
}

// isStored reports whether a blob need not be read. A small one may be a manifest or a configuration.
func (s *spool) isStored(b cluster.Blob) (bool, error) {
	if b.Size <= maxJSON {
		return false, nil
	}
	return s.has(b)
}

func readError(err error) error { return fmt.Errorf("cannot read the archive of docker save: %w", err) }

var errSpool = errors.New("cannot keep the image's layers in a temporary file")

func spoolError(err error) error {
	return fmt.Errorf("%w: %w; set TMPDIR to a directory with enough space for them", errSpool, err)
}

// spoolWriter tells errors of writing from those of reading.
type spoolWriter struct{ w io.Writer }

func (s spoolWriter) Write(p []byte) (int, error) {
	n, err := s.w.Write(p)
	if err != nil {
		err = spoolError(err)
	}
	return n, err
}
