package volumecopy

import "context"

// This file extends volume moves to host directories: those that miniswarm has created for a stack's bind mounts, and
// registered as volumes with bind options.

// DirectoryInfo is what a node says about the host directory behind a volume, see [Transfer.Directory].
type DirectoryInfo struct {
	// CannotLeave and CannotArrive say why the node cannot be the source or the target of a move, and what to do.
	CannotLeave, CannotArrive string `json:",omitempty"`
	// FileSystem is the device that [Info.Free] refers to, 0 for that of the engine's volumes.
	FileSystem uint64 `json:",omitempty"`
	// Known is not set by a node before 0.7, which ignores the directory in a request.
	Known bool
}

func tooOldFor(directory string) string {
	return "miniswarm is too old to move the directory " + directory + "; upgrade it to 0.7 or later"
}

// InspectDirectory is Inspect for the move of a volume whose data is in a host directory.
func (c Client) InspectDirectory(ctx context.Context, node, volume, directory string) (Info, error) {
	a, err := c.call(ctx, node, Request{Op: OpInspect, Activation: Activation{Volume: volume}, Directory: directory})
	if err == nil && !a.Info.Directory.Known {
		a.Info.Unsupported = tooOldFor(directory)
	}
	return a.Info, err
}

// RemoveOutdated is Remove for data that a move has left. It also deletes the host directory behind the volume, unless
// that may have another use, and reports whether it is gone. A node before 0.7 always keeps it.
func (c Client) RemoveOutdated(ctx context.Context, node, volume string) (directoryGone bool, err error) {
	a, err := c.call(ctx, node, Request{Op: OpRemove, Activation: Activation{Volume: volume, Replace: true}})
	return a.DirectoryGone, err
}
