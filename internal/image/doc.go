// Package image is the subsystem for the cluster's image store, which allows deploying without a registry. It has no
// code.
//
// From "image push" to the disk:
//
//  1. Package imagepush reads the image from the user's Docker, and uploads the blobs that a manager lacks.
//  2. Package imagestore writes each blob to a file (disk.go), and the other managers fetch it (fetch.go). When a
//     majority has all, the leader writes the image's record into the Raft log (push.go).
//  3. Package storedimages manages the records: it moves names (record.go), and gives a spec the digest (pin.go).
//
// From the disk to a container:
//
//  1. Package imageproxy is a registry on the loopback address while the node's engine pulls.
//  2. Package blobfetch reads the blobs from any manager, and checks them. Managers use it among themselves too.
//
// Garbage collection has three steps. storedimages/garbagecollection.go says which records expire,
// imagestore/reconcile.go removes the files that no record names, and package imageclean removes unneeded images from
// each node's engine.
//
// Package imageref is for images of a registry: it normalizes names, keeps a service's digest while the registry does
// not respond, and classifies the registry's errors. Package hiddenfiles finds an image's files that a volume hides.
package image
