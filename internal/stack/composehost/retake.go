package composehost

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
	"github.com/miniswarm/miniswarm/internal/stack/takeover"
)

// This file keeps a restored project from starting beside its stack, if that returns instead of Compose.

// restoredBy returns the value of [api.ComposeProject.RestoredBy].
func (h Host) restoredBy(ctx context.Context, project string) string {
	r := readRecord(h.Records.file(project))
	if !r.RestoreBegun {
		return ""
	}
	if isUsed, err := h.isUsedAgain(ctx, r); isUsed || err != nil {
		return ""
	}
	return r.Stack
}

// retake undoes the way back. It may be repeated.
func (h Host) retake(ctx context.Context, req api.TakeOverRequest) error {
	defer h.Records.lock(req.Stack)()
	found, err := h.find(ctx, api.ComposeQuery{Names: []string{req.Project}})
	if err != nil {
		return err
	}
	if len(found) == 0 || found[0].RestoredBy != req.Stack {
		return errors.New("the project has changed since the deployment began; deploy again")
	}
	r := readRecord(h.Records.file(req.Project))
	restored := slices.DeleteFunc(takeover.ReplacedNetworks(found[0], req.KeptNetworks), func(n api.ComposeNetwork) bool {
		_, wasRemoved := r.Networks[n.Name]
		return !wasRemoved
	})
	if takeover.HasGuests(restored) {
		return errors.New("other containers use the project's networks; deploy with --take-over")
	}
	if err := h.disableRestarts(ctx, &r); err != nil {
		return err
	}
	if err := h.removeNetworks(ctx, restored); err != nil {
		return err
	}
	r.RestoreBegun = false
	return h.Records.save(r)
}

func (h Host) disableRestarts(ctx context.Context, r *record) error {
	r.RestoreEnded = false
	if err := h.Records.save(*r); err != nil {
		return err
	}
	for id := range r.Containers {
		if err := h.Engine.DisableRestart(ctx, id); err != nil && !errdefs.IsNotFound(err) {
			return fmt.Errorf("turn off the restart policy of Docker Compose's container %.12s: %w", id, err)
		}
	}
	return nil
}

// BeforeTask is called before a container of a stack starts. It notes a changed image. It also keeps a restored
// container from writing beside it, because "stack rollback" and "docker stack deploy" do not look for Compose.
func (h Host) BeforeTask(ctx context.Context, stack string, task container.InspectResponse) error {
	defer h.Records.lock(stack)()
	for _, r := range h.Records.of(stack) {
		if h.restoredBy(ctx, r.Project) == stack {
			if err := h.disableRestarts(ctx, &r); err != nil {
				return err
			}
		}
		for id, c := range r.Containers {
			if task.Config.Labels[docker.LabelServiceName] != compose.ServiceName(stack, c.Service) {
				continue
			}
			if old, err := h.Engine.Inspect(ctx, id); err == nil && old.State.Running && writeSameData(old, task) {
				return fmt.Errorf("container %s of Docker Compose is running on the same data; stop it, or deploy "+
					"with --take-over", path.Base(old.Name))
			}
			if c.OtherImage == "" && !h.haveSameFiles(ctx, c.Image, task.Image) {
				c.OtherImage, _, _ = strings.Cut(task.Config.Image, "@")
				_ = h.Records.save(r) // a full disk must not keep the task from starting
			}
		}
	}
	return nil
}

func writeSameData(a, b container.InspectResponse) bool {
	return slices.ContainsFunc(b.Mounts, func(m container.MountPoint) bool {
		return m.RW && writesAny(a.Mounts, []string{sourceOf(m)})
	})
}

// haveSameFiles compares layers, because Compose's labels give the same build another id.
func (h Host) haveSameFiles(ctx context.Context, image, other string) bool {
	if image == other {
		return true
	}
	a, err := h.Engine.InspectImage(ctx, image)
	b, otherErr := h.Engine.InspectImage(ctx, other)
	return err == nil && otherErr == nil && slices.Equal(a.RootFS.Layers, b.RootFS.Layers)
}
