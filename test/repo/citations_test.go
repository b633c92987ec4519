package repo

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// This file checks the pages and headings that messages, comments, scripts and the web UI name.

var (
	concatenation = regexp.MustCompile("[\"'`]\\s*\\+\\s*[\"'`]")
	lineBreak     = regexp.MustCompile(`\n\s*(?://|#)? ?`)
	// citation has four groups: a heading before the page, the page, an anchor, and a heading after the page.
	citation = regexp.MustCompile(`(?:"([A-Z][^"\\]*)\\?" in )?` +
		`\b(docs/[\w/-]+)\.(?:md|html)` +
		`(?:#([\w-]+)|, (?:\\?")?([A-Z][\w ,'-]*))?`)
)

// unwrap joins concatenated string literals, and the lines of comments and help texts.
func unwrap(source string) string {
	return lineBreak.ReplaceAllString(concatenation.ReplaceAllString(source, ""), " ")
}

// brokenCitations returns the citations in a file's text whose page or heading does not exist.
func brokenCitations(t *testing.T, source string) (broken []string) {
	t.Helper()
	for _, m := range citation.FindAllStringSubmatch(unwrap(source), -1) {
		before, page, anchor, after := m[1], m[2]+".md", m[3], m[4]
		if path.Base(m[0]) == "index.html" { // the site's name for a README
			page = path.Dir(page) + "/README.md"
		}
		isCited := func(heading string) bool {
			switch {
			case anchor != "":
				return anchor == anchorOf(heading)
			case before != "":
				return before == heading
			default:
				return after == "" || strings.HasPrefix(after, heading) // the sentence may go on
			}
		}
		if _, err := os.Stat(page); err != nil || !slices.ContainsFunc(headings(t, page), isCited) {
			broken = append(broken, m[0])
		}
	}
	return broken
}

func TestCitedPagesExist(t *testing.T) {
	for _, file := range filesNamed(t, "") {
		// These name missing pages on purpose. TestLinksLeadSomewhere checks the pages themselves.
		hasExamples := file == "test/repo/citations_test.go" || strings.HasPrefix(file, "packaging/site/")
		if hasExamples || path.Ext(file) == ".md" {
			continue
		}
		source := read(t, file)
		if isBinary := strings.Contains(source, "\x00"); isBinary || !strings.Contains(source, "docs") {
			continue
		}
		for _, cited := range brokenCitations(t, source) {
			t.Errorf("%s cites a page or heading that does not exist: %s", file, cited)
		}
	}
}

func TestCitationForms(t *testing.T) {
	misspell := strings.NewReplacer("plane", "plan", "index", "indx", "README", "READ")
	for _, valid := range []string{
		`Documentation=https://example.com/blob/main/docs/README.md`,
		`href: 'manual/docs/index.html'`,
		`href: 'manual/docs/architecture.html' + '#data-plane'`,
		`echo "see docs/architecture.md#data-plane."`,
		`"see docs/architecture.md, \"Data plane\""`,
		`"read \"Data plane\" in docs/architecture.md"`,
		"\"see docs/\" +\n\t\"architecture.md, \" + `Data plane`",
		"# See docs/architecture.md,\n# Data plane, for more.",
		"// See docs/architecture.md, Data\n\t// plane.",
	} {
		if broken := brokenCitations(t, valid); broken != nil {
			t.Errorf("%s is refused: %q", valid, broken)
		}
		if invalid := misspell.Replace(valid); brokenCitations(t, invalid) == nil {
			t.Errorf("%s is accepted", invalid)
		}
	}
}
