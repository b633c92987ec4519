package api

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// The routes of the image store. A blob is a manifest, configuration or layer. A push asks which blobs are missing,
// uploads them, and commits. Its requests carry one random id, by which the managers keep its blobs until the commit.
const (
	MissingBlobs Route = "POST /miniswarm/images/pushes/{id}/missing"       // Blobs; Blobs
	UploadBlob   Route = "PUT /miniswarm/images/pushes/{id}/blobs/{digest}" // ?size=; the bytes
	ReadBlob     Route = "GET /miniswarm/images/blobs/{digest}"             // ?size=; the bytes
	CommitImage  Route = "POST /miniswarm/images/pushes/{id}/commit"        // CommitRequest; CommitResponse
	Images       Route = "GET /miniswarm/images"                            // []Image
	RemoveImage  Route = "DELETE /miniswarm/images"                         // ?image=; RemovedImage
)

// Blobs lists parts of an image. Their media types may be left out.
type Blobs struct{ Blobs []cluster.Blob }

// CommitRequest makes an image of uploaded blobs.
type CommitRequest struct {
	// Root is the manifest or index. All that it refers to must have been uploaded, so an index must not name absent
	// platforms. The platforms are read from the configurations; one without "os" adds none.
	Root cluster.Blob
	// Names are as a user types them, such as "myapp" or "shop_web:1". A project's files have none.
	Names []string `json:",omitempty"`
	// ForDeployment keeps the image for a while even if another push takes its names.
	ForDeployment bool `json:",omitempty"`
	// RegistryDigests are as in [cluster.Image].
	RegistryDigests []string `json:",omitempty"`
}

// CommitResponse says that a majority of the managers has the image.
type CommitResponse struct {
	Image Image
	// Refs has, for each name of the request, what a spec calls the image: "miniswarm.internal/NAME:TAG@sha256:...".
	Refs []string `json:",omitempty"`
	// Notes are sentences for people.
	Notes []string `json:",omitempty"`
}

// Image is a stored image: one in the cluster's image store.
type Image struct {
	// ID is the digest of the manifest or index.
	ID string
	// Names stand for this image. FormerNames did so until another image was pushed under them.
	Names       []string `json:",omitempty"`
	FormerNames []string `json:",omitempty"`
	// Platforms is empty for a project's files.
	Platforms []swarm.Platform `json:",omitempty"`
	// Blobs has all its parts. With them, a client sees that the cluster has an image without reading it.
	Blobs []cluster.Blob
	// Size counts all blobs, also those that other images share.
	Size   int64
	Pushed time.Time
	// Holders has the host names of the managers that have all blobs. Managers is how many should have them.
	Holders  []string
	Managers int
	// Services names those whose spec has the image. Needed is also set if only a task or a rollback needs it.
	Services []string `json:",omitempty"`
	Needed   bool     `json:",omitempty"`
}

// RemovedImage says what a removal has done. An image goes with its last name, unless it is needed.
type RemovedImage struct {
	Untagged []string `json:",omitempty"`
	// Deleted has ids.
	Deleted []string `json:",omitempty"`
	// Notes are sentences for people.
	Notes []string `json:",omitempty"`
}

// AnonymousData responds with the paths at which a service's running replicas have written to anonymous volumes. It
// fails if one of their nodes cannot tell. With the query "losses", it has none if that data outlasts the replicas.
const AnonymousData Route = "GET /miniswarm/services/{id}/anonymous-data" // []string

// ImageVolumes takes a list of images, and responds with the paths that each declares as a VOLUME, by image. It leaves
// out the images that neither the cluster stores nor a node has.
const ImageVolumes Route = "POST /miniswarm/plan/image-volumes" // []string; map[string][]string
