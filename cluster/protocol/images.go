package protocol

// The paths on the cluster port for the images that the cluster keeps. Every manager answers, not only the leader.
// Errors have Docker's format. Nothing lists the images for a worker: it can read only what it knows the digest of.
const (
	// PathImages is the prefix. The paths below it that are not named here are for managers only.
	PathImages = "/images"
	// PathBlobs + digest answers GET and HEAD, also with Range, for layers, configurations, manifests and indexes alike.
	// The answer has a length and no media type. After 404 another manager may have the blob. The reader must check the
	// digest.
	PathBlobs = PathImages + "/blobs/"
	// PathDamaged + digest takes a POST from a node that got wrong bytes. The manager checks its copy, and replaces a
	// damaged one. It answers at once.
	PathDamaged = PathImages + "/damaged/"
	// PathNeeded takes a POST with [Images], and answers with those that run or can be rolled back to. A manager that
	// cannot be sure of its state answers with an error.
	PathNeeded = PathImages + "/needed"
)

// Images names images as specs do, or those that the cluster keeps by their ids. Two names with the same digest are the
// same image.
type Images struct{ Images []string }
