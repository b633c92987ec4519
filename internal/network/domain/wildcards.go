package domain

import (
	"errors"
	"fmt"
	"strings"
)

// A wildcard, such as *.example.com, stands for the names that have exactly one label in place of the asterisk.

// IsWildcard reports whether a normalized name is a wildcard.
func IsWildcard(name string) bool { return strings.HasPrefix(name, "*.") }

// WildcardOf returns the wildcard that matches a name in lower case. It returns "" unless the first label is valid,
// because a client chooses it, and it appears in headers and logs.
func WildcardOf(name string) string {
	label, parent, _ := strings.Cut(name, ".")
	if label == "" || len(label) > maxNamePart || strings.Trim(label, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
		return ""
	}
	return "*." + parent
}

// Matches reports whether pattern is name itself, or its wildcard.
func Matches(pattern, name string) bool {
	return pattern == name || IsWildcard(pattern) && pattern == WildcardOf(name)
}

// ProbeHost returns the host that a check requests for a name. Applications reject one with an asterisk.
func ProbeHost(name string) string { return strings.Replace(name, "*", "miniswarm-check", 1) }

// Argument returns a list of domains for a suggested command, so that a shell does not expand a wildcard.
func Argument(list string) string {
	if strings.Contains(list, "*") {
		return `"` + list + `"`
	}
	return list
}

// normalizeWildcard is [normalize] for a host with an asterisk.
func normalizeWildcard(host string) (string, error) {
	if !IsWildcard(host) || strings.Count(host, "*") > 1 {
		return "", errors.New("is not a valid wildcard: * must be the whole first part of a name, as in *.example.com")
	}
	shortest, err := normalize("a" + host[1:])
	if err != nil {
		return "", err
	}
	parent := strings.TrimPrefix(shortest, "a.")
	if !strings.Contains(parent, ".") {
		return "", fmt.Errorf("is a wildcard for a top-level domain, for which browsers and curl accept no certificate: "+
			"use one such as *.example.%s", parent)
	}
	return "*." + parent, nil
}
