package projectfiles

import (
	"archive/tar"
	"bufio"
	"io"
	"path"
	"runtime"
	"strings"

	"github.com/opencontainers/go-digest"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/filekind"
)

// List returns the path, mode and digest of each file that [Pack] would archive. With it, nodes can check whether a
// changed project directory can be applied to their volume before anything is uploaded.
func List(source string, covered ...string) (api.Listing, error) {
	listing := api.Listing{}
	err := walk(runtime.GOOS, source, covered, withinLimits(func(h *tar.Header, content io.Reader) (err error) {
		file := api.ListedFile{Content: api.ListedDirectory, Mode: h.FileInfo().Mode()}
		switch h.Typeflag {
		case tar.TypeSymlink:
			file.Content = api.ListedLink + h.Linkname
		case tar.TypeReg:
			file.Content, file.Text, err = Digest(io.LimitReader(content, h.Size))
		}
		listing[path.Clean("."+strings.TrimPrefix(h.Name, Root))] = file
		return err
	}))
	return listing, err
}

// Digest returns the digest of a file, and whether it begins like text in an encoding that extends ASCII.
func Digest(file io.Reader) (sum string, isText bool, err error) {
	r := bufio.NewReaderSize(file, 8<<10)
	start, err := r.Peek(r.Size())
	if err != nil && err != io.EOF {
		return "", false, err
	}
	isText = filekind.IsText(start)
	d, err := digest.FromReader(r)
	return d.String(), isText, err
}
