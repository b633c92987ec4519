//go:build !linux

package volumereport

import (
	"context"

	"github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/cluster"
)

func diskUsage(context.Context, *volume.Volume) int64 { return cluster.UnknownSize }

func diskOf(*volume.Volume) Disk { return Disk{} }
