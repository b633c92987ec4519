package docker

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// A Compose project may bind-mount a directory that does not exist. Compose would create it for root; here an empty
// volume (one with an empty seed) replaces it, and gets its owner from the image. A container that runs as root without
// CAP_DAC_OVERRIDE, "limited root", may be unable to write there, so root's group gets access at first use.

// newDirectories is an optional part of [ProjectMounts].
type newDirectories interface {
	FirstUse(ctx context.Context, volume string, limitedRoot bool, rootUID, rootGID int) error
}

// grantRootAccess prepares the volumes that replace missing directories of a project. Only the created container shows
// the image's user.
func (l *launch) grantRootAccess(ctx context.Context) error {
	project, ok := l.rt.Project.(newDirectories)
	if !ok || l.task.Spec.ContainerSpec == nil {
		return nil
	}
	for _, m := range l.task.Spec.ContainerSpec.Mounts {
		if id, ok := cluster.Seed(m); !ok || id != "" || m.VolumeOptions.NoCopy {
			continue
		}
		info, err := l.rt.info.get(ctx, l.rt.Engine, l.rt.Watcher.Epoch())
		if err != nil {
			return err
		}
		uid, gid := engineclient.RemappedRoot(info)
		limited := isLimitedRoot(l.have.Config.User, l.have.HostConfig)
		if err := project.FirstUse(ctx, m.Source, limited, uid, gid); err != nil {
			return fmt.Errorf("cannot prepare the mount at %s: %w", m.Target, err)
		}
	}
	return nil
}

// isLimitedRoot reports whether a container runs as root without the capability to bypass file permissions.
func isLimitedRoot(user string, host *container.HostConfig) bool {
	has := func(list []string, name string) bool {
		return slices.ContainsFunc(list, func(c string) bool {
			return strings.TrimPrefix(strings.ToUpper(c), "CAP_") == name
		})
	}
	name, _, _ := strings.Cut(user, ":")
	isRoot := name == "" || name == "root" || name == "0"
	switch {
	case !isRoot, host.Privileged, has(host.CapAdd, "DAC_OVERRIDE"):
		return false
	case has(host.CapDrop, "DAC_OVERRIDE"):
		return true
	}
	return has(host.CapDrop, "ALL") && !has(host.CapAdd, "ALL")
}
