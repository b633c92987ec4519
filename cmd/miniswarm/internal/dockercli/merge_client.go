//go:build !linux || client

package dockercli

import (
	"io/fs"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/plaincopy"
)

var merge = plaincopy.Merge

// mayBeCopied is false, because a client makes no links. So /tmp and /var, which are links on macOS, can take a copy.
func mayBeCopied(fs.FileInfo, bool) bool { return false }
