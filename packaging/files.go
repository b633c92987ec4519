package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// file is a file of a package. Its name is relative to the prefix.
type file struct {
	name, source string
	mode         fs.FileMode
}

// listFiles returns the files of a package: the binary, and those in dir. It compresses the manual pages.
func listFiles(dir, binary string) ([]file, error) {
	files := []file{{"bin/miniswarm", binary, 0o755}}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		f := file{name, filepath.Join(dir, name), 0o644}
		if strings.HasPrefix(name, "share/man/") || name == docDir+"changelog" {
			f.name, err = name+".gz", compress(f.source)
		}
		files = append(files, f)
		return err
	})
	return files, err
}

// compress replaces a file's content by its gzip form.
func compress(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var b bytes.Buffer
	z, err := gzip.NewWriterLevel(&b, gzip.BestCompression) // Debian's policy asks for this level
	if err != nil {
		return err
	}
	_, err = z.Write(text)
	if err := errors.Join(err, z.Close()); err != nil {
		return err
	}
	return os.WriteFile(path, b.Bytes(), 0o644)
}
