package hiddenfiles

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"slices"
	"syscall"

	"github.com/docker/docker/api/types/volume"
)

// Path is where an agent serves [Handler].
const Path = "/hidden-files"

// Engine lists a node's volumes.
type Engine interface {
	NamedVolumes(context.Context) ([]*volume.Volume, error)
}

// Handler takes from the leader a list of [File] that a new image has changed, and responds with a warning for each of
// this node's volumes that hides one: Docker copies an image's files only into an empty volume. engine may be nil.
func Handler(engine Engine) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var files []File
		if err := json.NewDecoder(r.Body).Decode(&files); err != nil || engine == nil {
			http.Error(w, "cannot look up the files", http.StatusBadRequest)
			return
		}
		volumes, err := engine.NamedVolumes(r.Context())
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		_ = json.NewEncoder(w).Encode(warnings(r.Context(), volumes, files)) // fails only if the leader is gone
	}
}

func warnings(ctx context.Context, volumes []*volume.Volume, files []File) (found []string) {
	for _, v := range volumes {
		if v == nil || len(v.Options) > 0 { // reading a network share may hang
			continue
		}
		i := slices.IndexFunc(files, func(f File) bool { return f.Volume == v.Name && hides(ctx, v.Mountpoint, f) })
		if i >= 0 {
			found = append(found, fmt.Sprintf("volume %s hides files that the new image has changed, such as %q, "+
				"because Docker fills only an empty volume; remove the mount, or keep the files elsewhere in the "+
				"image and copy them into the volume when the container starts", v.Name, files[i].Path))
		}
	}
	return found
}

// hides reports whether a volume's directory is known to lack a file, or to have other content in it.
func hides(ctx context.Context, dir string, f File) bool {
	root, err := os.OpenRoot(dir) // a container's symbolic links must not lead to the host's files
	if err != nil {
		return false
	}
	defer root.Close()
	info, err := root.Stat(f.InVolume)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	if !info.Mode().IsRegular() || info.Size() != f.Size {
		return true
	}
	content, err := root.OpenFile(f.InVolume, os.O_RDONLY|syscall.O_NONBLOCK, 0) // it may have become a FIFO
	if err != nil {
		return false
	}
	defer content.Close()
	if opened, err := content.Stat(); err != nil || !opened.Mode().IsRegular() {
		return false
	}
	sum, err := checksum(ctx, content)
	return err == nil && sum != f.SHA256
}
