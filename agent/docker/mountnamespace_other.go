//go:build !linux

package docker

import (
	"errors"
	"io/fs"

	"github.com/docker/docker/api/types/container"
)

func statInContainer(container.InspectResponse, string) (fs.FileInfo, error) {
	return nil, errors.ErrUnsupported
}

func replaceSocket(container.InspectResponse, string, container.MountPoint) error {
	return errors.ErrUnsupported
}
