package dockercli

import (
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/image"
)

// newImageCommand returns "image". Noun.Root passes a recordingCLI.
func newImageCommand(dc command.Cli) *cobra.Command { return image.Command(dc.(image.CLI)) }
