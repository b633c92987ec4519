package main

import (
	"path"
	"regexp"
	"strings"
	"testing"
)

// printedPages are pages below docs that released binaries name. Those stay in use, so nothing leaves this list.
const printedPages = `
	backups certificates encryption explanation/swarm-semantics from-docker-swarm host-network install
	lost-managers messages monitoring nightly-backup operations recovery recovery-reference reference/host-network
	reference/messages reference/node-certificates reference/recovery reference/settings reference/strategies
	settings simulated-load simulation strategies swarm-semantics tasks/encryption tasks/from-docker-swarm
	tasks/laptops tasks/lost-managers tasks/nightly-backup tasks/recovery tasks/simulated-load tasks/simulation
	tasks/try-a-strategy tasks/upgrade troubleshooting try-a-strategy upgrading
`

func TestOldAddressesLeadToPages(t *testing.T) {
	t.Chdir("..")
	pages, err := readManual()
	if err != nil {
		t.Fatal(err)
	}
	isPage := func(address string) bool { return pages[strings.TrimSuffix(address, ".html")+".md"] != "" }
	redirects := map[string]string{}
	addRedirects(redirects)
	destination := regexp.MustCompile(`location\.replace\("(.*?)"`)
	for old, html := range redirects {
		if isPage(old) {
			t.Errorf("%s is both a page and a redirect: remove it from moved.txt", old)
		}
		if now := path.Join(path.Dir(old), destination.FindStringSubmatch(html)[1]); !isPage(now) {
			t.Errorf("%s redirects to %s, which is not a page", old, now)
		}
	}
	for name := range strings.FieldsSeq(printedPages) {
		if address := "docs/" + name + ".html"; !isPage(address) && redirects[address] == "" {
			t.Errorf("a release names docs/%s.md: add it to moved.txt", name)
		}
	}
}
