package replicadata

import (
	"path"
	"slices"
	"strings"
)

// configExtensions leave out .json and .txt, which often hold data.
var configExtensions = strings.Fields(".cf .cfg .cnf .conf .env .ini .php .properties .sh .toml .xml .yaml .yml")

// IsConfigFile reports whether a writable file that 'stack deploy' has uploaded is a configuration file, by its mount
// path. A newly uploaded version of such a file replaces what tasks have written to it, as under Compose, because
// entrypoints and servers often rewrite their configuration.
func IsConfigFile(target string) bool {
	return slices.Contains(configExtensions, strings.ToLower(path.Ext(target)))
}
