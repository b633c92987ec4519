package hostdata

// LabelRegistered is on the Docker volume that stands for a directory or file of the user's. Removing that volume never
// deletes files. A directory that miniswarm created has [cluster.LabelCreateFolder] instead.
const LabelRegistered = "miniswarm.host-data"
