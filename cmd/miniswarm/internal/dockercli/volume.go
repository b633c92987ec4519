package dockercli

import (
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/streams"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/volume"
)

// newVolumeCommand returns "volume". Noun.Root passes a recordingCLI.
func newVolumeCommand(dc command.Cli) *cobra.Command { return volume.Command(dc.(volume.CLI)) }

// Terminal is standard output for a display of progress.
func (c *recordingCLI) Terminal() *streams.Out { return c.terminal }
