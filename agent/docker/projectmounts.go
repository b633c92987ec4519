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
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/stack/projectmounts"
)

// ProjectMounts prepares the mounts that "stack deploy" makes of a project's files and directories.
type ProjectMounts interface {
	// Provide rewrites the mounts' sources to what the engine must mount. It calls adapt for each file that it creates.
	Provide(ctx context.Context, taskID string, mounts []mount.Mount, adapt func(string, fs.FileInfo) error) error
}

func (l *launch) provideProjectMounts(ctx context.Context) error {
	hasSubpaths := l.rt.Project != nil && slices.ContainsFunc(l.want.Host.Mounts, projectmounts.WritesToSubpath)
	if !hasSubpaths && !slices.ContainsFunc(l.want.Host.Mounts, cluster.IsProjectMount) {
		return nil
	}
	if l.rt.Project == nil {
		return errors.New("this node cannot provide a project's files; this is a bug in miniswarm, please report it")
	}
	adapt, err := FileAdapter(ctx, l.rt)
	if err != nil {
		return err
	}
	return l.rt.Project.Provide(ctx, l.task.ID, l.want.Host.Mounts, adapt)
}

// provideLateSubpaths creates the subpaths of the volumes that the new container also mounts whole. The engine has
// filled those from the image by now.
func (l *launch) provideLateSubpaths(ctx context.Context) error {
	subpaths := slices.DeleteFunc(slices.Clone(l.want.Host.Mounts), func(m mount.Mount) bool {
		return !projectmounts.WritesToSubpath(m) || cluster.IsProjectMount(m)
	})
	if l.rt.Project == nil || len(subpaths) == 0 {
		return nil
	}
	return l.rt.Project.Provide(ctx, l.task.ID, subpaths, nil)
}

// ProjectEdits applies edits, which are changes to a project's directories between deployments, to the volumes that
// were filled from those directories.
type ProjectEdits interface {
	BringEdits(ctx context.Context, mounts []mount.Mount, adapt func(string, fs.FileInfo) error) error
}

// BringEdits updates a task's volumes to the version of the project's directories that its spec names. If that fails,
// the task runs with the volumes' existing files, and the deployment warns.
func BringEdits(ctx context.Context, rt *Runtime, t *cluster.Task) {
	if c := t.Spec.ContainerSpec; rt.Edits == nil || c == nil || !slices.ContainsFunc(c.Mounts, cluster.IsProjectMount) {
		return
	}
	adapt, err := FileAdapter(ctx, rt)
	if err == nil {
		err = rt.Edits.BringEdits(ctx, t.Spec.ContainerSpec.Mounts, adapt)
	}
	if err != nil && ctx.Err() == nil {
		rt.Logger.Warn("directory change not deployed", "service", t.ServiceAnnotations.Name, "err", err,
			"todo", "run 'miniswarm stack deploy', which says how to get it there")
	}
}

// FileAdapter returns a function that makes a file accessible to containers: it sets the SELinux label and shifts the
// owner for userns-remap, if the engine uses these features.
func FileAdapter(ctx context.Context, rt *Runtime) (func(string, fs.FileInfo) error, error) {
	info, err := rt.info.get(ctx, rt.Engine, rt.Watcher.Epoch())
	if err != nil {
		return nil, err
	}
	uid, gid := engineclient.RemappedRoot(info)
	return func(path string, file fs.FileInfo) error {
		if engineclient.HasSecurityOption(info, "selinux") && file.Mode().Type() != fs.ModeSymlink {
			if err := labelForContainers(path); err != nil {
				return err
			}
		}
		if st, ok := file.Sys().(*syscall.Stat_t); ok && uid+gid != 0 {
			return os.Lchown(path, uid+int(st.Uid), gid+int(st.Gid))
		}
		return nil
	}, nil
}
