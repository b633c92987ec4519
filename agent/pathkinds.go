package agent

import (
	"errors"
	"io"
	"os"
	"slices"

	"github.com/miniswarm/miniswarm/internal/api"
)

// pathKinds classifies bind mount sources as empty local directories, local directories with content, or anything else.
// It omits paths for which stat fails.
func pathKinds(paths []string) map[string]api.PathKind {
	kinds := make(map[string]api.PathKind)
	for _, path := range paths {
		switch info, err := os.Stat(path); {
		case err != nil:
		case !info.IsDir() || isOnSharedFileSystem(path):
			kinds[path] = api.PathOther
		case isEmptyDir(path):
			kinds[path] = api.PathEmpty
		default:
			kinds[path] = api.PathFilled
		}
	}
	return kinds
}

// isEmptyDir reports whether a directory is empty or contains only lost+found.
func isEmptyDir(path string) bool {
	dir, err := os.Open(path)
	if err != nil {
		return false
	}
	defer dir.Close()
	names, err := dir.Readdirnames(2)
	return errors.Is(err, io.EOF) || slices.Equal(names, []string{"lost+found"})
}
