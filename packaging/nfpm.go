package main

import (
	"io"
	"io/fs"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	_ "github.com/goreleaser/nfpm/v2/deb" // registers the format
	"github.com/goreleaser/nfpm/v2/files"
	_ "github.com/goreleaser/nfpm/v2/rpm" // registers the format
)

// maintainer has no mail address, because the project has none.
const maintainer = "The miniswarm authors"

// writePackage writes a .deb or an .rpm.
func (r release) writePackage(w io.Writer, format, arch string, content []file) (string, error) {
	packager, err := nfpm.Get(format)
	if err != nil {
		return "", err
	}
	info := &nfpm.Info{
		Name: "miniswarm", Arch: arch, Version: r.version, VersionSchema: "none", MTime: r.time,
		Section: "admin", Priority: "optional", License: "Apache-2.0", DisableGlobbing: true,
		Maintainer: maintainer, Homepage: "https://github.com/miniswarm/miniswarm",
		Description: "cluster of machines that run Docker Engine\n" +
			"miniswarm runs services on several machines, opens their ports on every\n" +
			"machine, and starts replacements when a machine fails.",
	}
	info.Scripts = nfpm.Scripts{PostInstall: "postinstall.sh", PreRemove: "preremove.sh", PostRemove: "postremove.sh"}
	info.RPM.BuildHost = "localhost"
	add := func(source, destination, kind string, mode fs.FileMode) {
		info.Contents = append(info.Contents, &files.Content{
			Source: source, Destination: destination, Type: kind,
			FileInfo: &files.ContentFileInfo{Mode: mode, MTime: r.time},
		})
	}
	add("miniswarm.default", "/etc/default/miniswarm", files.TypeConfigNoReplace, 0o644)
	if format == "deb" {
		info.Suggests = []string{"docker-ce | docker.io"} // the engine need not come from a package
		add("needrestart.conf", "/etc/needrestart/conf.d/miniswarm.conf", files.TypeConfigNoReplace, 0o644)
	} else {
		add("", "/usr/share/doc/miniswarm", files.TypeDir, 0o755)
	}
	for _, f := range content {
		if format == "deb" { // Debian's zsh looks elsewhere
			f.name = strings.Replace(f.name, "zsh/site-functions", "zsh/vendor-completions", 1)
		}
		add(f.source, "/usr/"+f.name, files.TypeFile, f.mode)
	}
	info = nfpm.WithDefaults(info)
	return packager.ConventionalFileName(info), packager.Package(info, w)
}
