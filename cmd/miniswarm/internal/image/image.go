// Package image has the command "miniswarm image", for the images stored in the cluster, and builds and pushes the
// images of a deployment, so that users can deploy without a registry.
package image

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/distribution/reference"
	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/streams"
	"github.com/docker/docker/client"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
)

// CLI is the environment of the subcommands.
type CLI interface {
	command.Cli
	// Terminal is standard output for a display of progress. Out would spell out its escape codes.
	Terminal() *streams.Out
}

// Command returns "image".
func Command(dc CLI) *cobra.Command {
	cmd := &cobra.Command{
		Use: "image", Short: "Manage images stored in the cluster", Args: cli.NoArgs,
		RunE: command.ShowHelp(dc.Err()),
	}
	cmd.AddCommand(pushCommand(dc), listCommand(dc), removeCommand(dc))
	return cmd
}

// ErrOldManager is the error of a cluster that does not know the routes of images.
var ErrOldManager = errors.New("this manager or the leader runs an older miniswarm, which cannot store images; " +
	"upgrade the managers, or use a registry")

// Stored returns the images stored in the cluster.
func Stored(ctx context.Context, cl client.APIClient) ([]api.Image, error) {
	images, err := daemonclient.Images(ctx, cl)
	if refusal, ok := errors.AsType[*daemonclient.RefusalError](err); ok && refusal.Status == http.StatusNotFound {
		return nil, ErrOldManager
	}
	return images, err
}

// Tagged returns a name with its tag, as Docker shows it.
func Tagged(name string) (string, error) {
	ref, err := reference.ParseAnyReference(name)
	if err != nil {
		return "", fmt.Errorf("invalid image %q: %w; write NAME[:TAG]", name, err)
	}
	named, isNamed := ref.(reference.Named)
	if _, hasDigest := ref.(reference.Digested); hasDigest || !isNamed {
		return "", fmt.Errorf("image %s has an ID or a digest, but the cluster stores images by NAME[:TAG]; 'docker "+
			"tag' gives an image a name", name)
	}
	return reference.FamiliarString(reference.TagNameOnly(named)), nil
}

// shortID returns the beginning of a digest, as Docker shows it.
func shortID(digest string) string {
	return digest[min(len("sha256:"), len(digest)):min(19, len(digest))]
}
