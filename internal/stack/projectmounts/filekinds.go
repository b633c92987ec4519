package projectmounts

import (
	"path"
	"slices"
	"strings"
)

// This file guesses from a file's name whether it is code, configuration or application data. merge.go uses that when
// it applies a changed project directory to a volume that tasks have written to, so that it does not overwrite data.

// fileKind is what the name of a file says about its purpose.
type fileKind int

const (
	unknownFile fileKind = iota
	codeFile
	configFile
	assetFile
	logFile
	// stateFile belongs to a running program or a database, even if it is text or empty.
	stateFile
)

var suffixes = [][]string{
	codeFile: strings.Fields(".astro .c .cjs .cpp .cs .css .ejs .erb .ex .exs .go .h .hbs .htm .html .j2 .java " +
		".jinja .js .jsx .kt .less .lua .mjs .php .pl .pug .py .r .rb .rs .scss .sh .svelte .tmpl .ts .tsx .twig .vue"),
	configFile: strings.Fields(".cf .cfg .cnf .conf .env .ini .json .properties .toml .xml .yaml .yml"),
	assetFile: strings.Fields(".avif .eot .gif .ico .jpeg .jpg .mo .mp3 .mp4 .otf .pdf .png .svg .ttf .wasm .webm " +
		".webp .woff .woff2"),
	logFile:   {".log"},
	stateFile: strings.Fields("-journal -shm -wal .aof .auto.conf .pid .signal .sqlite .sqlite3"),
}

func kindOf(file string) fileKind {
	name := strings.ToLower(path.Base(file))
	for kind, list := range slices.Backward(suffixes) { // .auto.conf before .conf
		if slices.ContainsFunc(list, func(suffix string) bool { return strings.HasSuffix(name, suffix) }) {
			return fileKind(kind)
		}
	}
	return unknownFile
}

func isCode(file string) bool { return kindOf(file) == codeFile }

func isSource(file string) bool { return isCode(file) || kindOf(file) == configFile }

var cacheNames = []string{"__pycache__", ".cache", ".mypy_cache", ".pytest_cache", ".ruff_cache", ".DS_Store"}

// isCache reports whether each machine generates its own version of a path.
func isCache(file string) bool {
	return slices.ContainsFunc(strings.Split(file, "/"), func(name string) bool {
		return slices.Contains(cacheNames, name)
	})
}
