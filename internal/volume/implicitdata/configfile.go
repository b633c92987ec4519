package implicitdata

import (
	"path"
	"slices"
	"strings"
)

// configExtensions leave out .json and .txt, which often hold data.
var configExtensions = strings.Fields(".cf .cfg .cnf .conf .env .ini .php .properties .sh .toml .xml .yaml .yml")

// IsConfigFile reports whether an edit of the file that is mounted at a path replaces the changes of tasks, as it does
// under Compose. Entrypoints and servers often rewrite their configuration.
func IsConfigFile(target string) bool {
	return slices.Contains(configExtensions, strings.ToLower(path.Ext(target)))
}
