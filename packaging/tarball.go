package main

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
)

// writeTarball writes an archive. It has no entries for directories, whose modes in /usr/local must stay.
func (r release) writeTarball(w io.Writer, system, arch string, files []file) (string, error) {
	name := fmt.Sprintf("miniswarm_%s_%s_%s", r.version, system, arch)
	z := gzip.NewWriter(w)
	archive := tar.NewWriter(z)
	for _, f := range files {
		data, err := os.ReadFile(f.source)
		if err != nil {
			return "", err
		}
		header := &tar.Header{Name: name + "/" + f.name, Mode: int64(f.mode), Size: int64(len(data)), ModTime: r.time}
		if err := archive.WriteHeader(header); err != nil {
			return "", err
		}
		if _, err := archive.Write(data); err != nil {
			return "", err
		}
	}
	return name + ".tar.gz", errors.Join(archive.Close(), z.Close())
}
