package cluster

import (
	"iter"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// ImageHost stands in the place of a registry in the name of a stored image, as in
// "miniswarm.internal/shop_web:latest@sha256:...". It is never resolved in DNS: a node gets such an image from the
// managers.
const ImageHost = "miniswarm.internal"

// FeatureRegistryDigests is needed of managers that store [Image.RegistryDigests].
var FeatureRegistryDigests = Feature{Level: 10, Name: "recording the registry's digest of a pushed image"}

// Image is a stored image: one that the managers store, so that no registry is needed. Its bytes are on their disks,
// beside the log.
type Image struct {
	// ID is the digest of its manifest or index, as "sha256:...".
	ID string
	swarm.Meta
	// Names are without [ImageHost], as "shop_web:latest". A name stands for the image that was pushed under it last.
	Names []ImageName
	// Platforms is empty for a project's files, which are stored like an image.
	Platforms []swarm.Platform `json:",omitempty"`
	// Blobs has all its parts, beginning with the one that ID names: index, manifests, configurations and layers.
	Blobs []Blob
	// Holders has the ordered ids of the managers that have all blobs.
	Holders []string
	// Pushed is the time of its last push. Push is the id of that push.
	Pushed time.Time
	Push   string
	// ForDeployment is set if a deployment made that push. It names the image by its id, perhaps after further builds.
	ForDeployment bool `json:",omitempty"`
	// PushedBy has the [Grant.Origin] of the deploy keys that have pushed it.
	PushedBy []string `json:",omitempty"`
	// RegistryDigests are the digests that registries have for the same image. A push may write other manifests.
	RegistryDigests []string `json:",omitempty"`
}

// ImageName is a name under which an image was pushed.
type ImageName struct {
	Name   string
	Pushed time.Time
	// Former is set if the name was removed, or another image was pushed under it since.
	Former bool `json:",omitempty"`
}

// Blob is a file of an image.
type Blob struct {
	Digest    string
	MediaType string
	Size      int64
}

// KeptRef returns the reference that a spec uses for the stored image with that id. name has a tag. A registry in the
// name becomes a part of the path, where neither a port's colon nor capitals are allowed.
func KeptRef(name, id string) string {
	if host, rest, ok := strings.Cut(name, "/"); ok {
		parts := strings.FieldsFunc(strings.ToLower(host), func(r rune) bool { return strings.ContainsRune(":[]", r) })
		name = strings.Join(parts, "-") + "/" + rest
	}
	return ImageHost + "/" + name + "@" + id
}

// StoredImage returns the [Image.ID] that the image of a spec names, if it is a stored image.
func StoredImage(ref string) (id string, ok bool) {
	if !strings.HasPrefix(ref, ImageHost+"/") {
		return "", false
	}
	_, id, ok = strings.Cut(ref, "@")
	return id, ok
}

// StoredImages returns the ids of the stored images that a task needs from the managers.
func StoredImages(spec *swarm.TaskSpec) (ids []string) {
	if c := spec.ContainerSpec; c != nil {
		if id, ok := StoredImage(c.Image); ok {
			ids = append(ids, id)
		}
		for _, m := range c.Mounts {
			if id := storedFiles(m); id != "" {
				ids = append(ids, id)
			}
		}
	}
	return ids
}

// Image returns the image with that digest, nil if there is none.
func (s *Snapshot) Image(id string) *Image { return get[*Image](s, KindImage, id) }

// Images yields the stored images.
func (s *Snapshot) Images() iter.Seq[*Image] { return all[*Image](s, KindImage) }

// Kind implements Object.
func (*Image) Kind() Kind { return KindImage }

// ObjectID implements Object.
func (i *Image) ObjectID() string { return i.ID }

// ObjectName implements Object.
func (i *Image) ObjectName() string { return "" }

// ObjectMeta implements Object.
func (i *Image) ObjectMeta() swarm.Meta { return i.Meta }

func (i *Image) copied() Object     { c := *i; return &c }
func (i *Image) stamp(m swarm.Meta) { i.Meta = m }
