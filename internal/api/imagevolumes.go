package api

// ImageVolumes takes a list of images, and answers with the paths that each declares as a VOLUME, by image. It leaves
// out the images that neither the cluster keeps nor a node has.
const ImageVolumes Route = "POST /miniswarm/plan/image-volumes" // []string; map[string][]string
