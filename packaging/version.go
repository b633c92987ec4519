package main

import (
	"regexp"
	"strings"
	"time"
)

var (
	// described matches a version, a prerelease, and what git describe adds for later commits and uncommitted changes.
	described = regexp.MustCompile(`^v?(\d+\.\d+\.\d+)(?:-(.+?))??(?:-(\d+-g[0-9a-f]+(?:-dirty)?|dirty))?$`)
	number    = regexp.MustCompile(`^\d+\.\d+$`)
	separator = regexp.MustCompile(`[^0-9A-Za-z]+`)
)

// packageVersion turns the Makefile's version into one that dpkg and rpm sort in the order of the commits.
func packageVersion(version string, commit time.Time) string {
	dots := func(s string) string { return separator.ReplaceAllString(s, ".") }
	version, hash, _ := strings.Cut(version, "+")
	if number.MatchString(version) { // there is no tag yet, and the tagged release must sort higher
		return strings.TrimSuffix(version+".0~"+commit.Format("20060102150405")+"."+dots(hash), ".")
	}
	m := described.FindStringSubmatch(version)
	if m == nil {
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
