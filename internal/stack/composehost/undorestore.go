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

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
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

// undoRestore takes back what restore has given a project that has not started since. It may be repeated.
func (h Host) undoRestore(ctx context.Context, req api.TakeOverRequest) error {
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
		isReplaced := func(key string) bool {
			return task.Config.Labels[engineclient.LabelServiceName] == compose.ServiceName(stack, key)
		}
		if err := h.fencePredecessors(ctx, r.Project, isReplaced, task); err != nil {
			return err
		}
		for _, c := range r.Containers {
			if isReplaced(c.Service) && c.OtherImage == "" && !h.haveSameFiles(ctx, c.Image, task.Image) {
				c.OtherImage, _, _ = strings.Cut(task.Config.Image, "@")
				_ = h.Records.save(r) // a full disk must not keep the task from starting
			}
		}
	}
	return nil
}

// fencePredecessors makes sure that Compose's containers of a service, which may have been recreated, neither write to
// a task's data now, nor start by themselves later.
func (h Host) fencePredecessors(
	ctx context.Context, project string, isReplaced func(key string) bool, task container.InspectResponse,
) error {
	var data []string
	for _, m := range task.Mounts {
		if m.RW {
			data = append(data, sourceOf(m))
		}
	}
	all, err := h.Engine.List(ctx, labelProject, project)
	if err != nil {
		return fmt.Errorf("list Docker Compose's containers: %w", err)
	}
	for _, c := range all {
		isPredecessor := projectOf(c) != "" && c.Labels[labelOneOff] != "True" && isReplaced(c.Labels[labelService])
		if !isPredecessor || !writesAny(c.Mounts, data) {
			continue
		}
		old, err := h.Engine.Inspect(ctx, c.ID)
		switch {
		case err != nil:
		case old.State.Running:
			return fmt.Errorf("container %s of Docker Compose is running on the same data; stop it, or deploy "+
				"with --take-over", path.Base(old.Name))
		case !old.HostConfig.RestartPolicy.IsNone():
			err = h.Engine.DisableRestart(ctx, c.ID)
		}
		if err != nil && !errdefs.IsNotFound(err) {
			return fmt.Errorf("keep Docker Compose's container %.12s from starting: %w", c.ID, err)
		}
	}
	return nil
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
