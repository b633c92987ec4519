package volumehost

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// This file registers the user's directories and files as Docker volumes, so that the node reports them. No container
// mounts such a volume, so "docker volume prune" removes it.

// registerEvery is how soon a pruned volume returns, and a path that has appeared gets one.
const registerEvery = 5 * time.Second

// Register sets the paths that need a volume while [Host.Run] runs. Nil changes nothing. h may be nil.
func (h *Host) Register(paths []cluster.HostData) {
	if h != nil && paths != nil {
		h.hostData.Store(&paths)
		h.registerDue.Send()
	}
}

func (h *Host) registerForever(ctx context.Context) {
	var again <-chan time.Time
	failing := map[string]bool{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.registerDue:
			for _, data := range *h.hostData.Load() {
				h.rememberDisk(data.Path)
			}
		case <-again:
		}
		for _, data := range *h.hostData.Load() {
			err := h.register(ctx, data)
			fails := err != nil && ctx.Err() == nil && !errors.Is(err, engineclient.ErrUnavailable)
			if fails && !failing[data.Volume] {
				h.log.Warn("cannot register host path as a volume", "path", data.Path, "err", err,
					"todo", "check the Docker Engine's disk; until then, the path is neither moved nor backed up")
			}
			failing[data.Volume], again = fails, time.After(registerEvery)
		}
	}
}

func (h *Host) register(ctx context.Context, data cluster.HostData) error {
	if v, err := h.volume(ctx, data.Volume); err != nil || v.exists {
		return err
	}
	if _, err := os.Stat(data.Path); err != nil {
		return nil // the node does not have the data
	}
	return h.createVolume(ctx, data.Volume, volumecopy.HostPath{HostData: data}, nil)
}
