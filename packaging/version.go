package main

import (
	"regexp"
	"time"
)

var (
	// described matches a version, a prerelease, and what git describe adds for later commits and uncommitted changes.
	described = regexp.MustCompile(`^v?(\d+\.\d+\.\d+)(?:-(.+?))??(?:-(\d+-g[0-9a-f]+(?:-dirty)?|dirty))?$`)
	separator = regexp.MustCompile(`[^0-9A-Za-z]+`)
)

// packageVersion turns the output of git describe into a version that dpkg and rpm sort in the order of the commits.
func packageVersion(version string, commit time.Time) string {
	dots := func(s string) string { return separator.ReplaceAllString(s, ".") }
	m := described.FindStringSubmatch(version)
	if m == nil { // there is no tag
		return "0.0.0+" + commit.Format("20060102150405") + "." + dots(version)
	}
	version = m[1]
	if m[2] != "" {
		version += "~" + dots(m[2])
	}
	switch m[3] {
	case "":
		return version
	case "dirty":
		return version + "+0.dirty"
	}
	return version + "+" + dots(m[3])
}
