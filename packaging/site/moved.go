package main

import (
	_ "embed" // for the list of moved pages
	"fmt"
	"strings"
)

// This file keeps old links to the published manual working. Each line of moved.txt has a page's old and new path.

//go:embed moved.txt
var moved string

// redirect needs no help from the web server. Its script keeps the anchor, which a refresh would drop.
const redirect = `<!doctype html>
<title>This page has moved</title>
<script>location.replace("%[1]s" + location.search + location.hash)</script>
<noscript><meta http-equiv="refresh" content="0; url=%[1]s"></noscript>
<a href="%[1]s">This page has moved.</a>
`

// addRedirects puts a redirect at the old address of each moved page.
func addRedirects(files map[string]string) {
	for line := range strings.Lines(moved) {
		if old, now, ok := strings.Cut(strings.TrimSpace(line), " "); ok && old != "#" {
			files["docs/"+old+".html"] = fmt.Sprintf(redirect, siteLink(old, now+".html"))
		}
	}
}
