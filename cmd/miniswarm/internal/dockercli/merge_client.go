//go:build !linux || client

package dockercli

import (
	"io/fs"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/plaincopy"
)

var merge = plaincopy.Merge

// mayBeCopied is false, because "service cp" creates no symlinks in the client-only build. So it can copy into /tmp and
// /var, which are symlinks on macOS.
func mayBeCopied(fs.FileInfo, bool) bool { return false }
