package protocol

// The paths on the cluster port for the stored images. Every manager responds, not only the leader.
// Errors have Docker's format. Nothing lists the images for a worker: it can read only what it knows the digest of.
const (
	// PathImages is the prefix. The paths below it that are not named here are for managers only.
	PathImages = "/images"
	// PathBlobs + digest answers GET and HEAD, also with Range, for layers, configurations, manifests and indexes
	// alike. The response has a length and no media type. After 404 another manager may have the blob. The reader must
	// check the digest.
	PathBlobs = PathImages + "/blobs/"
	// PathDamaged + digest takes a POST from a node that got wrong bytes. The manager checks its copy, and replaces a
	// damaged one. It responds at once.
	PathDamaged = PathImages + "/damaged/"
	// PathNeeded takes a POST with [Images], and responds with those that run or can be rolled back to. A manager that
	// cannot be sure of its state responds with an error.
	PathNeeded = PathImages + "/needed"
)

// Images names images as specs do, or stored images by their ids. Two names with the same digest are the same image.
type Images struct{ Images []string }
