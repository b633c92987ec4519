package compose

import (
	"os"
	"path"
	"strings"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/internal/base/pathname"
)

// This file recovers how a bind mount was written in the Compose files, which its spec no longer shows. 'stack deploy'
// needs that to decide whether to upload the source, create it, or leave it to the nodes (package projectfiles).

// Bind has what the files say about a bind mount beyond its specification.
type Bind struct {
	// Relative is set if the source is written as a relative path.
	Relative bool
	// MayCreate is set if Compose would create a missing source.
	MayCreate bool
}

// Dir returns the project's directory.
func (s *Stack) Dir() string { return s.opts.Dir }

// Bind describes a bind mount of the service with that key.
func (s *Stack) Bind(key string, m mount.Mount) (b Bind) {
	items, _ := s.services[key].raw["volumes"].([]any)
	for _, item := range items { // of several with one target, the last one counts
		if target, _ := mapping(item)["target"].(string); path.Clean(target) == m.Target {
			options, has := mapping(item)["bind"] // as the short form has, in which compose-go leaves out the default
			create := mapping(options)["create_host_path"]
			b.MayCreate = has && create != false && create != "false"
		}
	}
	// compose-go has made all sources absolute.
	home, _ := os.UserHomeDir() // without one, it leaves ~ as it is
	for _, p := range s.places["services."+key] {
		item, isVolume := strings.CutPrefix(p.path, "services."+key+".volumes.")
		written, isSource := pathname.ForNode(s.system, p.value), strings.HasSuffix(item, ".source")
		if !strings.Contains(item, ".") {
			written, _, isSource = strings.Cut(written, ":")
		}
		if rest, ok := strings.CutPrefix(written, "~"); ok {
			written = pathname.ForNode(s.system, home) + "/" + rest
		}
		switch written = path.Clean(written); {
		case !isVolume || !isSource:
		case written == path.Clean(m.Source):
			return Bind{MayCreate: b.MayCreate}
		case !path.IsAbs(written):
			below := strings.TrimSuffix(path.Clean("/"+written), "/") // without leading dots
			b.Relative = b.Relative || strings.HasSuffix(m.Source, below)
		}
	}
	return b
}

// VolumeError returns a text with the file and line of the item of a service's volumes that has the target.
func (s *Stack) VolumeError(key, target, text string) *FileError {
	at := s.services[key].item("volumes", target)
	at.path = strings.TrimSuffix(at.path, ".target")
	return at.error(text)
}
