package docker

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/cluster"
)

// ProjectMounts prepares the mounts that "stack deploy" makes of a project's files and folders.
type ProjectMounts interface {
	// Provide changes the sources of mounts to what the engine must mount. It calls adapt for all that it creates.
	Provide(ctx context.Context, taskID string, mounts []mount.Mount, adapt func(string, fs.FileInfo) error) error
}

func (c *Controller) provideProjectMounts(ctx context.Context, want *Container) error {
	if !slices.ContainsFunc(want.Host.Mounts, cluster.IsProjectMount) {
		return nil
	}
	if c.rt.Project == nil {
		return errors.New("this node cannot provide a project's files; this is a bug in miniswarm, please report it")
	}
	info, err := c.rt.info.get(ctx, c.rt.Engine, c.rt.Watcher.Epoch())
	if err != nil {
		return err
	}
	uid, gid := remapped(info)
	return c.rt.Project.Provide(ctx, c.task.ID, want.Host.Mounts, func(path string, file fs.FileInfo) error {
		if hasSecurityOption(info, "selinux") && file.Mode().Type() != fs.ModeSymlink {
			if err := labelForContainers(path); err != nil {
				return err
			}
		}
		if st, ok := file.Sys().(*syscall.Stat_t); ok && uid+gid != 0 {
			return os.Lchown(path, uid+int(st.Uid), gid+int(st.Gid))
		}
		return nil
	})
}
