package main

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
)

// writeTarball writes an archive to unpack in /usr/local. It has no entries for directories, whose modes must stay.
func (r release) writeTarball(w io.Writer, arch string, files []file) (string, error) {
	name := fmt.Sprintf("miniswarm_%s_linux_%s", r.version, arch)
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
