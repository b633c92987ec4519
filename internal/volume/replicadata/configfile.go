package replicadata

import (
	"github.com/miniswarm/miniswarm/internal/base/filekind"
)

// IsConfigFile reports whether a writable uploaded file is a configuration file, by its mount path. Servers often
// rewrite such a file, so it does not pin its replica, and an edit replaces it.
func IsConfigFile(target string) bool { return filekind.Of(target) == filekind.Config }
