package repo

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// filesNamed returns the paths of all files of the repository whose name ends with one of the suffixes.
func filesNamed(t *testing.T, suffixes ...string) (paths []string) {
	t.Helper()
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "bin", "out"}, d.Name()):
			return filepath.SkipDir
		case !d.IsDir() && slices.ContainsFunc(suffixes, func(s string) bool { return strings.HasSuffix(path, s) }):
			paths = append(paths, filepath.ToSlash(path))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.FromSlash(path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

var (
	fencedCode = regexp.MustCompile("(?s)\n```.*?\n```")
	heading    = regexp.MustCompile(`(?m)^#+ +(.+?) *$`)
	notAnchor  = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
)

// headings returns the headings of a page, outside code.
func headings(t *testing.T, page string) (texts []string) {
	t.Helper()
	for _, m := range heading.FindAllStringSubmatch(fencedCode.ReplaceAllString("\n"+read(t, page), ""), -1) {
		texts = append(texts, m[1])
	}
	return texts
}

// anchorOf returns the anchor that GitHub gives to a heading.
func anchorOf(heading string) string {
	return strings.ReplaceAll(notAnchor.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}

// TestLinksLeadSomewhere follows every relative link of every page, anchors included.
func TestLinksLeadSomewhere(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^)\s]+)\)`)
	for _, page := range filesNamed(t, ".md") {
		for _, m := range link.FindAllStringSubmatch(fencedCode.ReplaceAllString(read(t, page), ""), -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			file, anchor, _ := strings.Cut(m[1], "#")
			target := page
			if file != "" {
				target = path.Join(path.Dir(page), file)
			}
			if _, err := os.Stat(filepath.FromSlash(target)); err != nil {
				t.Errorf("%s links to %s, which does not exist", page, m[1])
				continue
			}
			is := func(h string) bool { return anchorOf(h) == anchor }
			if anchor != "" && !slices.ContainsFunc(headings(t, target), is) {
				t.Errorf("%s links to %s: there is no such heading", page, m[1])
			}
		}
	}
}

// TestCommentsCiteExistingSections checks that "swarm-semantics.md, 4.7" leads to a section with that number.
func TestCommentsCiteExistingSections(t *testing.T) {
	const oneNumber = `\d+(?:\.\d+)?`
	number := regexp.MustCompile(oneNumber)
	semantics := regexp.MustCompile(`swarm-semantics(?:\.md)?(?:,? (?:sections? )?` +
		`(` + oneNumber + `(?:(?:, | and )` + oneNumber + `)*))?`)
	sections := map[string]bool{}
	for _, h := range headings(t, "docs/explanation/swarm-semantics.md") {
		n, _, _ := strings.Cut(h, " ")
		sections[strings.TrimSuffix(n, ".")] = true
	}
	for _, file := range filesNamed(t, ".go") {
		if strings.HasPrefix(file, "test/repo/") || strings.HasPrefix(file, "packaging/site/") {
			continue // these speak of documents in general
		}
		text := read(t, file)
		if strings.Contains(text, "semantics") { // unwrapping all files would be slow
			text = unwrap(text)
		}
		for _, m := range semantics.FindAllStringSubmatch(text, -1) {
			if m[1] == "" {
				t.Errorf("%s: %q names no section", file, m[0])
			}
			for _, n := range number.FindAllString(m[1], -1) {
				if !sections[n] {
					t.Errorf("%s cites section %s of docs/explanation/swarm-semantics.md, which does not exist", file, n)
				}
			}
		}
		if strings.Contains(text, "DESIGN") {
			t.Errorf("%s cites DESIGN, which is not in the repository; see docs/architecture.md", file)
		}
	}
}

// TestArchitectureNamesExistingFiles checks every path that docs/architecture.md mentions in code spans.
func TestArchitectureNamesExistingFiles(t *testing.T) {
	span := regexp.MustCompile("`([\\w./-]+)`")
	names := regexp.MustCompile(`^(?:[\w.-]+/)+[\w.-]*$|\.go$`)
	found := 0
	for _, m := range span.FindAllStringSubmatch(fencedCode.ReplaceAllString(read(t, "docs/architecture.md"), ""), -1) {
		if !names.MatchString(m[1]) {
			continue
		}
		found++
		if _, err := os.Stat(filepath.FromSlash(m[1])); err != nil {
			t.Errorf("docs/architecture.md names %s, which does not exist", m[1])
		}
	}
	if found < 40 {
		t.Errorf("docs/architecture.md names only %d files and folders", found)
	}
}

// TestPagesAreListed checks that the table of contents leads to every page below docs.
func TestPagesAreListed(t *testing.T) {
	for _, page := range filesNamed(t, ".md") {
		dir, name := path.Split(page)
		if !strings.HasPrefix(dir, "docs/") || name == "README.md" {
			continue
		}
		if dir != "docs/decisions/" { // which have a list of their own
			dir, name = "docs/", strings.TrimPrefix(page, "docs/")
		}
		if !strings.Contains(read(t, dir+"README.md"), "]("+name+")") {
			t.Errorf("%sREADME.md does not link to %s", dir, name)
		}
	}
}

// TestMakeTargetsExist looks for every `make TARGET` of the pages in the Makefile.
func TestMakeTargetsExist(t *testing.T) {
	makefile := read(t, "Makefile")
	command := regexp.MustCompile("(?m)(?:`|^ {4}|^# |&& )make ([a-z][a-z-]*)")
	for _, page := range filesNamed(t, ".md") {
		for _, m := range command.FindAllStringSubmatch(read(t, page), -1) {
			if !strings.Contains(makefile, "\n"+m[1]+":") {
				t.Errorf("%s: `make %s` is not in the Makefile", page, m[1])
			}
		}
	}
}

// TestDocumentedCommandsExist looks for every miniswarm command of the pages, with its flags, in
// docs/reference/commands.md.
func TestDocumentedCommandsExist(t *testing.T) {
	options := map[string]string{}
	for _, section := range strings.Split(read(t, "docs/reference/commands.md"), "\n## miniswarm ")[1:] {
		name, text, _ := strings.Cut(section, "\n")
		options[name] = text
	}
	command := regexp.MustCompile("(?m)(?:^(?: {4}(?:\\w*[#$] )?)|`|\\| |&& |\\$\\()miniswarm ([a-z][^\n`|#&)]*)")
	word := regexp.MustCompile(`^[a-z][a-z-]*$`)
	flag := regexp.MustCompile(`(?:^| )(--[a-z][a-z0-9-]*)`)
	quoted := regexp.MustCompile(`'[^']*'`) // such as the command line of another program
	// What follows the service belongs to the command that is run.
	runFlags := regexp.MustCompile(`^service run(?: +-\S+(?: +[^-\s]\S*)?)*`)
	indent := func(code string) string { return strings.ReplaceAll(code, "\n", "\n    ") }
	found := 0
	for _, page := range filesNamed(t, ".md") {
		if page == "docs/reference/commands.md" || page == "CHANGELOG.md" {
			continue
		}
		text := fencedCode.ReplaceAllStringFunc(strings.ReplaceAll(read(t, page), "\\\n", ""), indent)
		for _, m := range command.FindAllStringSubmatch(text, -1) {
			words := strings.Fields(m[1])
			name, ok := words[0], false
			if len(words) > 1 && word.MatchString(words[1]) {
				if _, ok = options[name+" "+words[1]]; ok {
					name += " " + words[1]
				}
			}
			text, known := options[name]
			if !known {
				t.Errorf("%s: there is no command %q: %s", page, name, m[0])
				continue
			}
			found++
			own, _, _ := strings.Cut(quoted.ReplaceAllString(m[1], ""), " -- ")
			if name == "service run" {
				own = runFlags.FindString(own)
			}
			for _, f := range flag.FindAllStringSubmatch(own, -1) {
				if f[1] != "--help" && !strings.Contains(text, "`"+f[1]+"`") {
					t.Errorf("%s: miniswarm %s has no flag %s: %s", page, name, f[1], m[0])
				}
			}
		}
	}
	if found < 100 {
		t.Errorf("the pages have only %d commands", found)
	}
}
