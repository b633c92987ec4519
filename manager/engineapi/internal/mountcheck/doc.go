// Package mountcheck checks the mounts of a deployment against the nodes, before anything is stored.
//
// [BindSources] finds bind mounts whose host paths are missing, and [ExternalVolumes] such volumes. [Locate] tells
// "stack deploy" which nodes have given paths and volumes, and whether edits to a volume's seed (the project files that
// it was filled from) can be applied.
package mountcheck
