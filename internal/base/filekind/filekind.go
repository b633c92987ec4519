// Package filekind guesses whether a file is code, configuration or application data. Deployments use that when they
// change files in a volume that tasks have written to, so that they do not overwrite data.
package filekind

import (
	"path"
	"slices"
	"strings"
)

// Kind is what the name of a file says about its purpose.
type Kind int

// The kinds of files.
const (
	Unknown Kind = iota
	Code
	Config
	// JSON is configuration as often as it is data.
	JSON
	Asset
	Log
	// State belongs to a running program or a database, even if it is text or empty.
	State
)

var suffixes = [][]string{
	Code: strings.Fields(".astro .c .cjs .cpp .cs .css .ejs .erb .ex .exs .go .h .hbs .htm .html .j2 .java " +
		".jinja .js .jsx .kt .less .lua .mjs .php .pl .pug .py .r .rb .rs .scss .sh .svelte .tmpl .ts .tsx .twig .vue"),
	Config: strings.Fields(".cf .cfg .cnf .conf .env .ini .properties .toml .xml .yaml .yml"),
	JSON:   {".json"},
	Asset: strings.Fields(".avif .eot .gif .ico .jpeg .jpg .mo .mp3 .mp4 .otf .pdf .png .svg .ttf .wasm .webm " +
		".webp .woff .woff2"),
	Log:   {".log"},
	State: strings.Fields("-journal -shm -wal .aof .auto.conf .pid .signal .sqlite .sqlite3"),
}

// Of returns the kind of a path.
func Of(file string) Kind {
	name := strings.ToLower(path.Base(file))
	for kind, list := range slices.Backward(suffixes) { // .auto.conf before .conf
		if slices.ContainsFunc(list, func(suffix string) bool { return strings.HasSuffix(name, suffix) }) {
			return Kind(kind)
		}
	}
	return Unknown
}

// IsCode reports whether a file is program code.
func IsCode(file string) bool { return Of(file) == Code }

// IsSource reports whether people usually edit such a file.
func IsSource(file string) bool { return slices.Contains([]Kind{Code, Config, JSON}, Of(file)) }

// IsAuthored reports whether a change to such a file is hardly ever a program's.
func IsAuthored(file string) bool { return Of(file) == Code || Of(file) == Config }

// IsText reports whether a file that begins with these bytes is text.
func IsText(start []byte) bool {
	isControl := func(b byte) bool { return b < ' ' && !strings.ContainsRune("\t\n\v\f\r\x1b", rune(b)) }
	return !slices.ContainsFunc(start, isControl)
}

var cacheNames = []string{"__pycache__", ".cache", ".mypy_cache", ".pytest_cache", ".ruff_cache", ".DS_Store"}

// IsCache reports whether each machine generates its own version of a path.
func IsCache(file string) bool {
	return slices.ContainsFunc(strings.Split(file, "/"), func(name string) bool {
		return slices.Contains(cacheNames, name)
	})
}
