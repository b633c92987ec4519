package ui

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// In a circle, the order of loading decides whether a module's constants exist when another module reads them.
func TestModulesImportInNoCircle(t *testing.T) {
	statement := regexp.MustCompile(`(?:\bfrom|\bimport) ['"]\./([^'"]+)['"]`)
	imports := map[string][]string{}
	for _, pattern := range []string{"page/*.js", "site/*.js"} { // the site has both in one directory
		files, err := filepath.Glob(pattern)
		must(t, err)
		for _, file := range files {
			text, err := os.ReadFile(file)
			must(t, err)
			for _, m := range statement.FindAllStringSubmatch(string(text), -1) {
				imports[filepath.Base(file)] = append(imports[filepath.Base(file)], m[1])
			}
		}
	}
	if len(imports["main.js"]) == 0 {
		t.Fatal("the imports of main.js were not found")
	}
	seen := map[string]bool{}
	var follow func(way []string, module string)
	follow = func(way []string, module string) {
		if i := slices.Index(way, module); i >= 0 {
			t.Errorf("%s imports %s", strings.Join(way[i:], " imports "), module)
		}
		if !seen[module] {
			seen[module] = true
			for _, next := range imports[module] {
				follow(append(way, module), next)
			}
		}
	}
	for module := range imports {
		follow(nil, module)
	}
}
