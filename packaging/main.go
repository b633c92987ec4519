// Command packaging makes the .deb, the .rpm and the tarball of each architecture, the archives of the clients for
// macOS and Windows, and their checksums. "make packages" runs it. It is a module of its own, so that miniswarm does
// not depend on nfpm.
//
// The same input gives the same bytes: no time, owner, mode or host name comes from the machine.
package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// release is what all packages of one version have in common.
type release struct {
	version string
	time    time.Time
	// native is a miniswarm binary for this machine. It writes the unit, the completions and the manual pages.
	native string
}

func main() {
	version := flag.String("version", "dev", "version of the packages, such as 0.5+COMMIT or what git describe prints")
	epoch := flag.Int64("time", 0, "time of all files, in seconds since 1970")
	native := flag.String("native", "../bin/miniswarm",
		"path of a miniswarm binary that runs here; it writes the systemd unit, completions and manual pages")
	formats := flag.String("formats", "deb rpm tar.gz", "formats to make, separated by spaces")
	out := flag.String("out", "../out/packages", "directory for the packages")
	flag.Parse()
	at := time.Unix(*epoch, 0).UTC()
	r := release{version: packageVersion(*version, at), time: at, native: *native}
	if err := r.build(*out, strings.Fields(*formats), flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "packaging:", err)
		os.Exit(1)
	}
}

// build writes the packages to a directory. Each of binaries is ARCH=PATH, or SYSTEM/ARCH=PATH for a client.
func (r release) build(out string, formats, binaries []string) error {
	if len(binaries) == 0 {
		return errors.New("no binaries to package: name each as ARCH=PATH, such as amd64=bin/miniswarm")
	}
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	var sums []byte
	for _, arg := range binaries {
		platform, binary, _ := strings.Cut(arg, "=")
		system, arch, isClient := strings.Cut(platform, "/")
		formats := formats
		if isClient {
			formats = []string{clientFormats[system]}
		} else {
			system, arch = "linux", platform
		}
		for _, format := range formats {
			var b bytes.Buffer
			name, err := r.write(&b, format, system, arch, binary)
			if err != nil {
				return fmt.Errorf("cannot make the %s package for %s: %w", format, platform, err)
			}
			name = strings.ReplaceAll(name, "~", ".") // GitHub would rename the file of a prerelease so
			if err := os.WriteFile(filepath.Join(out, name), b.Bytes(), 0o644); err != nil {
				return err
			}
			fmt.Printf("%s (%.1f MiB)\n", filepath.Join(out, name), float64(b.Len())/(1<<20))
			sums = fmt.Appendf(sums, "%x  %s\n", sha256.Sum256(b.Bytes()), name)
		}
	}
	return os.WriteFile(filepath.Join(out, "SHA256SUMS"), sums, 0o644)
}

// write writes one package and returns its file name.
func (r release) write(w io.Writer, format, system, arch, binary string) (string, error) {
	dir, err := os.MkdirTemp("", "miniswarm-package-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	if system != "linux" {
		return r.writeClient(w, dir, format, system, arch, binary)
	}
	prefix := "/usr"
	if format == "tar.gz" {
		prefix = "/usr/local"
	}
	if out, err := exec.Command(r.native, "__files", dir, prefix).CombinedOutput(); err != nil {
		return "", fmt.Errorf("cannot run %s to write the systemd unit, completions and manual pages: %w; "+
			"set -native to the path of a miniswarm binary that runs on this machine\n%s", r.native, err, out)
	}
	if err := r.writeDocuments(dir, format, arch); err != nil {
		return "", err
	}
	files, err := listFiles(dir, binary)
	if err != nil {
		return "", err
	}
	switch format {
	case "tar.gz":
		return r.writeTarball(w, system, arch, files)
	case "deb", "rpm":
		return r.writePackage(w, format, arch, files)
	}
	return "", errors.New("unknown format: use deb, rpm or tar.gz")
}
