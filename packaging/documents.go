package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/miniswarm/miniswarm/packaging/internal/notices"
)

const docDir = "share/doc/miniswarm/"

// debianCopyright refers to the license, which Debian's policy (12.5) does not want repeated.
const debianCopyright = `miniswarm: https://github.com/miniswarm/miniswarm

Copyright %d The miniswarm authors

Licensed under the Apache License, Version 2.0. On Debian systems, its text is
in /usr/share/common-licenses/Apache-2.0.

The program contains other Go modules. Their copyrights and licenses are in
/usr/share/doc/miniswarm/THIRD-PARTY-NOTICES.
`

// debianChangelog has the form of deb-changelog(5).
const debianChangelog = `miniswarm (%s) unstable; urgency=medium

  * See /usr/share/doc/miniswarm/CHANGELOG.md.

 -- %s <>  %s
`

// lintianOverrides says which of lintian's findings are intended.
const lintianOverrides = `# One binary runs on every distribution.
miniswarm: statically-linked-binary
# A miniswarm in /usr/local must not take the package's place, and policy-rc.d has a fixed path.
miniswarm: command-with-path-in-maintainer-script
# The scripts are those of the .rpm, too. They ask policy-rc.d themselves.
miniswarm: maintainer-script-calls-systemctl
# The project has no mail address. Its home page is the way to reach it.
miniswarm: malformed-contact
miniswarm: bogus-mail-host-in-debian-changelog
`

// writeDocuments writes the licenses and the changes below dir.
func (r release) writeDocuments(dir, format, arch string) error {
	license, licenseErr := os.ReadFile("../LICENSE")
	changes, changesErr := os.ReadFile("../CHANGELOG.md")
	others, noticesErr := notices.Of("..", "./cmd/miniswarm", "linux", arch)
	if err := errors.Join(licenseErr, changesErr, noticesErr); err != nil {
		return err
	}
	documents := map[string][]byte{
		docDir + "copyright": license, docDir + "CHANGELOG.md": changes, docDir + "THIRD-PARTY-NOTICES": others,
	}
	if format == "deb" {
		documents[docDir+"copyright"] = fmt.Appendf(nil, debianCopyright, r.time.Year())
		documents[docDir+"changelog"] = fmt.Appendf(nil, debianChangelog,
			r.version, maintainer, r.time.Format(time.RFC1123Z))
		documents["share/lintian/overrides/miniswarm"] = []byte(lintianOverrides)
	}
	for name, text := range documents {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, text, 0o644)); err != nil {
			return err
		}
	}
	return nil
}
