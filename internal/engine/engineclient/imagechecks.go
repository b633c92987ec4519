package engineclient

import (
	"context"
	"regexp"
	"sync"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cluster"
)

// maxImageChecks limits how many health checks are remembered. Each is needed only until a task's container is created.
const maxImageChecks = 256

// digestPart matches the part of an engine's image name that fixes the content. See [ImageName] for stored images.
var digestPart = regexp.MustCompile(`(@sha256|^` + regexp.QuoteMeta(cluster.ImageHost) + `/.*):[0-9a-f]{64}$`)

// imageChecks remembers the health checks of images that were inspected by digest, which cannot change. A task inspects
// its image before it creates the container, and with containerd's image store that costs a tenth of a whole start.
type imageChecks struct {
	mu       sync.Mutex
	byDigest map[string]*container.HealthConfig // guarded by mu
}

// note records the result of inspecting ref.
func (c *imageChecks) note(ref string, im image.InspectResponse) {
	digest := digestPart.FindString(ref)
	if digest == "" {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byDigest == nil || len(c.byDigest) >= maxImageChecks {
		c.byDigest = map[string]*container.HealthConfig{}
	}
	c.byDigest[digest] = healthcheckOf(im)
}

// of returns the health check of an image, nil if it has none. The caller must not change it.
func (c *imageChecks) of(ctx context.Context, cli *client.Client, ref string) (*container.HealthConfig, error) {
	c.mu.Lock()
	check, known := c.byDigest[digestPart.FindString(ref)]
	c.mu.Unlock()
	if known {
		return check, nil
	}
	im, err := cli.ImageInspect(ctx, ref)
	return healthcheckOf(im), err
}

func healthcheckOf(im image.InspectResponse) *container.HealthConfig {
	if im.Config == nil {
		return nil
	}
	return im.Config.Healthcheck
}
