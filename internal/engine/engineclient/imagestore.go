package engineclient

import (
	"context"
	"slices"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/system"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cluster"
)

// ImageStore names, lists and removes the images of an engine. Its errors are as those of [Engine].
type ImageStore interface {
	// Tag gives an image a further name.
	Tag(ctx context.Context, ref, name string) error
	// RemoveName removes a name, and the image with its last name. An image without names is removed by its id. It
	// never uses force, and it is no error if there is no such name.
	RemoveName(ctx context.Context, name string) error
	// Images returns all images.
	Images(ctx context.Context) ([]StoredImage, error)
	// Directories returns where the engine keeps images, nothing if it is on another machine.
	Directories(ctx context.Context) ([]string, error)
}

// StoredImage is an image of an engine.
type StoredImage struct {
	ID string
	// Names have the form REPOSITORY:TAG or REPOSITORY@DIGEST.
	Names []string
	// InUse is set if a container has the image, running or not.
	InUse bool
}

// NewImageStore returns the images of a real engine. dirs returns the directories of an engine on this machine.
func NewImageStore(a *Adapter, dirs func(system.Info) []string) ImageStore {
	return imageStore{a, dirs}
}

type imageStore struct {
	engine *Adapter
	dirs   func(system.Info) []string
}

func (s imageStore) Tag(ctx context.Context, ref, name string) error {
	return s.engine.do(ctx, func(cli *client.Client) error { return cli.ImageTag(ctx, ref, name) })
}

func (s imageStore) RemoveName(ctx context.Context, name string) error {
	_, err := call(ctx, s.engine, func(cli *client.Client) ([]image.DeleteResponse, error) {
		return cli.ImageRemove(ctx, name, image.RemoveOptions{})
	})
	if cerrdefs.IsNotFound(err) {
		return nil
	}
	return err
}

func (s imageStore) Images(ctx context.Context) ([]StoredImage, error) {
	list, err := call(ctx, s.engine, func(cli *client.Client) ([]image.Summary, error) {
		return cli.ImageList(ctx, image.ListOptions{All: true})
	})
	if err != nil {
		return nil, err
	}
	containers, err := CopyEngine{s.engine}.AllContainers(ctx)
	if err != nil {
		return nil, err
	}
	inUse := map[string]bool{}
	for _, c := range containers {
		inUse[c.ImageID] = true
	}
	images := make([]StoredImage, len(list))
	for i, im := range list {
		names := slices.DeleteFunc(slices.Concat(im.RepoTags, im.RepoDigests), func(name string) bool {
			return strings.HasPrefix(name, "<none>") // old engines write this in the place of an empty list
		})
		images[i] = StoredImage{ID: im.ID, Names: names, InUse: inUse[im.ID]}
	}
	return images, nil
}

func (s imageStore) Directories(ctx context.Context) ([]string, error) {
	if !strings.HasPrefix(s.engine.base.DaemonHost(), "unix:") {
		return nil, nil
	}
	info, err := s.engine.Info(ctx)
	if err != nil {
		return nil, err
	}
	return s.dirs(info), nil
}

// DiscardPartialPulls removes the layers of unfinished pulls, which the containerd image store keeps for eight hours.
// Every prune does that, so this one has filters that match no image.
func (a *Adapter) DiscardPartialPulls(ctx context.Context) error {
	none := labelFilter("miniswarm-no-such-label", "none")
	none.Add("until", "1") // the classic store ignores the label for an image without a configuration
	_, err := call(ctx, a, func(cli *client.Client) (image.PruneReport, error) {
		return cli.ImagesPrune(ctx, none)
	})
	return err
}

// ImageName returns the engine's name for the image of a spec. An engine knows a digest only together with the
// registry that it pulled from, and for an image stored in the cluster that is a port which changes. So the digest of
// such an image becomes its tag.
func ImageName(ref string) string {
	id, isStored := cluster.StoredImage(ref)
	if !isStored {
		return ref
	}
	repository := ref[:strings.IndexAny(ref, ":@")]
	return repository + ":" + strings.TrimPrefix(id, "sha256:")
}
