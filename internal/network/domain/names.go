package domain

import (
	"slices"
	"strings"

	"golang.org/x/net/idna"

	"github.com/miniswarm/miniswarm/cluster"
)

// privateZones are reserved, so no public CA issues certificates for names in them.
var privateZones = []string{".internal", ".test", ".localhost", ".home.arpa"}

// Private reports whether a normalized name gets its certificate from the cluster's own CA.
func Private(name string) bool {
	return slices.ContainsFunc(privateZones, func(zone string) bool { return strings.HasSuffix("."+name, zone) })
}

// unofficialZones are common in local networks, but are neither in the public DNS nor [Private].
var unofficialZones = []string{".local", ".lan", ".home", ".corp", ".localdomain", ".intranet", ".private"}

// Unofficial reports whether only a CA of the user's own signs a normalized name.
func Unofficial(name string) bool {
	return slices.ContainsFunc(unofficialZones, func(zone string) bool { return strings.HasSuffix(name, zone) })
}

// Spelling returns " (bücher.test)" for a normalized name in another script, and "" for others. It follows the form in
// ASCII, which DNS records need, and which tells names apart that look alike.
func Spelling(name string) string {
	host := strings.TrimPrefix(name, "*.")
	if spelled, err := idna.Display.ToUnicode(host); err == nil && spelled != host {
		return " (" + strings.TrimSuffix(name, host) + spelled + ")"
	}
	return ""
}

// Address returns the URL of a domain for people, with the [Spelling] of its name.
func Address(d cluster.Domain) string { return d.URL() + Spelling(d.Name) }
