package volumecopy

import (
	"context"
	"path"
	"slices"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// This file extends the requests to host data: directories and files that are registered as volumes with bind options.

// HostPath tells a node where a volume's files are. The zero value stands for an ordinary volume. One without a Path
// lets an export read the path that the node has registered.
type HostPath struct {
	cluster.HostData
	// Created is set for a directory that miniswarm created. All others are the user's.
	Created bool `json:",omitempty"`
	// Services are the names of those whose data it is.
	Services []string `json:",omitempty"`
	// Mounts are those of the path, or of a part of it, in any service.
	Mounts []HostMount `json:",omitempty"`
	// Excluded has the sources of those that each service excludes from backups. A copy follows no link for them.
	Excluded []string `json:",omitempty"`
}

// HostMount is a mount of a host path.
type HostMount struct {
	Source string
	// NonRecursive is set if containers do not see what is mounted below the source.
	NonRecursive bool `json:",omitempty"`
}

func hostMountOf(m mount.Mount) HostMount {
	if dir := cluster.CreatedFolder(m); dir != "" {
		return HostMount{Source: dir, NonRecursive: true} // its volume has the option "bind", not "rbind"
	}
	return HostMount{Source: path.Clean(m.Source), NonRecursive: m.BindOptions != nil && m.BindOptions.NonRecursive}
}

// FindHostPath is [hostdata.Find] for a request.
func FindHostPath(snap *cluster.Snapshot, volume string) (p HostPath, ok bool) {
	if p.HostData, ok = hostdata.Find(snap, volume); !ok {
		return p, false
	}
	isListed := func(h cluster.HostData) bool { return h.Volume == volume }
	creates := func(m mount.Mount) bool { return m.Source == volume && cluster.CreatedFolder(m) != "" }
	isWanted := map[string]bool{} // by source
	for s := range snap.Services() {
		if slices.ContainsFunc(hostdata.Of(&s.Spec), isListed) {
			p.Services = append(p.Services, s.Spec.Name)
		}
		c := s.Spec.TaskTemplate.ContainerSpec
		if c == nil {
			continue
		}
		for _, m := range c.Mounts {
			p.Created = p.Created || creates(m)
			if !hostdata.Contains(p.HostData, m) {
				continue
			}
			mounted := hostMountOf(m)
			if !slices.Contains(p.Mounts, mounted) {
				p.Mounts = append(p.Mounts, mounted)
			}
			isWanted[mounted.Source] = isWanted[mounted.Source] || exclusionOf(&s.Spec, m) == ""
		}
	}
	for _, m := range p.Mounts {
		if !isWanted[m.Source] {
			p.Excluded = append(p.Excluded, m.Source)
		}
	}
	return p, true
}

// IsUsers reports whether p is a directory or file of the user's.
func (p HostPath) IsUsers() bool { return p.Path != "" && !p.Created }

// String returns "directory PATH" or "file PATH".
func (p HostPath) String() string {
	if p.File {
		return "file " + p.Path
	}
	return "directory " + p.Path
}

// KeptAs returns where a node keeps files that it has replaced at a time.
func (p HostPath) KeptAs(time string) string { return p.Path + ".replaced-" + time }

// DirectoryInfo is what a node says about a [HostPath].
type DirectoryInfo struct {
	// CannotLeave and CannotArrive say why the node cannot be the source or the target of a move, and what to do.
	// CannotRead also rules out copies and exports.
	CannotLeave, CannotArrive, CannotRead string `json:",omitempty"`
	// FileSystem is the device that [Info.Free] refers to, 0 for that of the engine's volumes.
	FileSystem uint64 `json:",omitempty"`
	// EngineFree is the free space beside the engine's volumes, where an export makes its copy.
	EngineFree int64 `json:",omitempty"`
	// KeptAs is where an import would keep the files that are there now, "" if it would keep none.
	KeptAs string `json:",omitempty"`
	// Uncopied has those of [HostPath.Mounts] whose files a copy of the path lacks.
	Uncopied []UncopiedMount `json:",omitempty"`
	// Known is set if the request has named a path.
	Known bool
}

// InspectPath is Inspect for host data. replace is the [Activation.Replace] with which data would arrive.
func (c Client) InspectPath(ctx context.Context, node string, p HostPath, replace bool) (Info, error) {
	a, err := c.call(ctx, node, Request{
		Op: OpInspect, Activation: Activation{Volume: p.Volume, Replace: replace}, Paths: []HostPath{p},
	})
	return a.Info, err
}

// RemoveOutdated is Remove for data that a move has left. It also deletes a directory that miniswarm created, unless
// that may have another use, and reports whether it is gone.
func (c Client) RemoveOutdated(ctx context.Context, node, volume string) (directoryGone bool, err error) {
	a, err := c.call(ctx, node, Request{Op: OpRemove, Activation: Activation{Volume: volume, Replace: true}})
	return a.DirectoryGone, err
}
