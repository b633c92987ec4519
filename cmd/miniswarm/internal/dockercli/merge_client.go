//go:build !linux || client

package dockercli

import (
	"io/fs"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/plaincopy"
)

// merge unpacks the archive that "service cp" gets from a replica. This is the version for the client-only build;
// merge_full.go has the one for Linux.
var merge = plaincopy.Merge

// mayBeCopied is false, because "service cp" creates no symlinks in the client-only build. So it can copy into /tmp and
// /var, which are symlinks on macOS.
func mayBeCopied(fs.FileInfo, bool) bool { return false }
