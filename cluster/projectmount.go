package cluster

import (
	"strings"

	"github.com/docker/docker/api/types/mount"
)

// A project mount gives a container a file or directory of a Compose project. The node must prepare its source, which
// is one of three kinds: uploaded ("sent") files that the managers store like an image, a volume with a seed (its
// initial files), or a volume backed by a host directory that the node creates.

// Labels of a volume in a mount. They tell the node what to do before the volume's first use.
const (
	// LabelSeed has the [Image.ID] of the files that a new volume begins with, or is empty. With this label, the node
	// also creates the mount's subpath.
	LabelSeed = "miniswarm.seed"
	// LabelCreateFolder is "true" if the node creates the directory that the volume's option "device" names.
	LabelCreateFolder = "miniswarm.create-folder"
)

// SentSource returns the source of a bind mount that gets project files stored in the cluster. No node has this path.
func SentSource(name, id string) string { return "/" + KeptRef(name, id) }

// SentFiles returns the [Image.ID] of the files that a bind mount gets, if its source is a [SentSource].
func SentFiles(m mount.Mount) (id string, ok bool) {
	ref, isAbsolute := strings.CutPrefix(m.Source, "/")
	if m.Type != mount.TypeBind || !isAbsolute {
		return "", false
	}
	return StoredImage(ref)
}

// Seed returns the value of a mount's [LabelSeed].
func Seed(m mount.Mount) (id string, ok bool) {
	if m.Type == mount.TypeVolume && m.VolumeOptions != nil {
		id, ok = m.VolumeOptions.Labels[LabelSeed]
	}
	return id, ok
}

// CreatedFolder returns the path of the directory behind a volume with [LabelCreateFolder], "" for other mounts.
func CreatedFolder(m mount.Mount) string {
	o := m.VolumeOptions
	if m.Type != mount.TypeVolume || o == nil || o.DriverConfig == nil || o.Labels[LabelCreateFolder] != "true" {
		return ""
	}
	return o.DriverConfig.Options["device"]
}

// IsProjectMount reports whether the node must prepare the source of a mount.
func IsProjectMount(m mount.Mount) bool {
	_, isSent := SentFiles(m)
	_, isSeeded := Seed(m)
	return isSent || isSeeded || CreatedFolder(m) != ""
}

// storedFiles returns the [Image.ID] of the files that a mount needs from the managers, "" if it needs none.
func storedFiles(m mount.Mount) string {
	if id, ok := SentFiles(m); ok {
		return id
	}
	id, _ := Seed(m)
	return id
}
