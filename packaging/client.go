package main

import (
	"archive/zip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/miniswarm/miniswarm/packaging/internal/notices"
)

// This file packages the CLI for macOS and Windows, which can be clients of a cluster but not nodes.

// clientFormats has the kind of archive that each system opens by itself.
var clientFormats = map[string]string{"darwin": "tar.gz", "windows": "zip"}

// writeClient writes the archive of a client, one folder with the program and its documents. dir is for scratch.
func (r release) writeClient(w io.Writer, dir, format, system, arch, binary string) (string, error) {
	if format == "" {
		return "", errors.New("unknown system: use darwin or windows")
	}
	others, err := notices.Of("..", "./cmd/miniswarm", system, arch)
	if err != nil {
		return "", err
	}
	noticesFile := filepath.Join(dir, "notices")
	if err := os.WriteFile(noticesFile, others, 0o644); err != nil {
		return "", err
	}
	files := []file{
		{"miniswarm", binary, 0o755}, {"CHANGELOG.md", "../CHANGELOG.md", 0o644}, {"LICENSE", "../LICENSE", 0o644},
		{"THIRD-PARTY-NOTICES", noticesFile, 0o644},
	}
	if system == "windows" {
		files[0].name += ".exe"
		return r.writeZip(w, system, arch, files)
	}
	return r.writeTarball(w, system, arch, files)
}

func (r release) writeZip(w io.Writer, system, arch string, files []file) (string, error) {
	name := fmt.Sprintf("miniswarm_%s_%s_%s", r.version, system, arch)
	archive := zip.NewWriter(w)
	for _, f := range files {
		data, err := os.ReadFile(f.source)
		if err != nil {
			return "", err
		}
		header := &zip.FileHeader{Name: name + "/" + f.name, Method: zip.Deflate, Modified: r.time}
		header.SetMode(f.mode)
		entry, err := archive.CreateHeader(header)
		if err != nil {
			return "", err
		}
		if _, err := entry.Write(data); err != nil {
			return "", err
		}
	}
	return name + ".zip", archive.Close()
}
