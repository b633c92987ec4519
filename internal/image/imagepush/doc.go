// Package imagepush uploads images to the cluster's image store, for "image push" and for deploying without a registry.
//
// [Push] takes an image from the user's Docker. From the containerd store it reads single blobs, and leaves out the
// layers that the cluster has. Otherwise it reads the archive of "docker save" in all its forms: that of Docker 20.10,
// the OCI layout of later versions, and that of the containerd store, whose index may name absent platforms and
// attestations. The same image gives the same digest either way, and only the blobs that the cluster lacks are
// uploaded. Until then, they are kept in a temporary file, so that memory does not grow with the image.
//
// [Files] stores one tar archive like an image.
package imagepush
