package dockercli

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command/formatter"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/client/imagebuild"
)

const imageFormat = "table {{.Name}}\t{{.ID}}\t{{.Platforms}}\t{{.Size}}\t{{.PushedSince}}\t{{.Copies}}\t{{.UsedBy}}"

func newImageListCommand(dc imageCLI) *cobra.Command {
	var (
		all, quiet bool
		format     string
	)
	cmd := &cobra.Command{
		Use: "ls [OPTIONS]", Aliases: []string{"list"}, Short: "List images stored in the cluster",
		Args: cli.NoArgs, ValidArgsFunction: cobra.NoFileCompletions,
		Example: "  miniswarm image ls\n  miniswarm image ls --all --format '{{.Digest}} {{.Bytes}} {{.Holders}}'",
		RunE: func(cmd *cobra.Command, _ []string) error {
			images, err := daemonclient.Images(cmd.Context(), dc.Client())
			if err != nil {
				return err
			}
			list := imageRows(images, all)
			if isDefault := format == "" || format == formatter.TableFormatKey; isDefault && quiet {
				format, list = "{{.ID}}", slices.CompactFunc(list, func(a, b *imageRow) bool { return a.ID() == b.ID() })
			} else if isDefault {
				format = imageFormat
			}
			header := &imageRow{}
			header.Header = formatter.SubHeaderContext{
				"Name": "NAME", "ID": "ID", "Digest": "DIGEST", "Platforms": "PLATFORMS", "Size": "SIZE",
				"Bytes": "BYTES", "PushedSince": "PUSHED", "PushedAt": "PUSHED AT", "Copies": "COPIES",
				"Holders": "HOLDERS", "UsedBy": "USED BY",
			}
			return screen.PrintRows(dc.Out(), format, header, list, func(r *imageRow) *imageRow { return r })
		},
	}
	f := cmd.Flags()
	f.BoolVarP(&all, "all", "a", false, "Also show unused earlier versions of images, and project files")
	f.BoolVarP(&quiet, "quiet", "q", false, "Only display IDs")
	f.StringVar(&format, "format", "", `Format output using a Go template, "table TEMPLATE" or "json"`)
	return cmd
}

// imageRows returns a row for each name.
func imageRows(images []api.Image, all bool) (list []*imageRow) {
	for _, image := range images {
		names := image.Names
		switch isFiles := len(image.Platforms) == 0; {
		case len(names) > 0:
		case !all && (isFiles || len(image.Services) == 0):
		case isFiles:
			names = []string{"<files>"}
		case len(image.FormerNames) > 0:
			names = []string{image.FormerNames[0] + " (earlier)"}
		default:
			names = []string{"<none>"}
		}
		for _, name := range names {
			list = append(list, &imageRow{name: name, image: image})
		}
	}
	return list
}

// imageRow has the fields of --format as its methods.
type imageRow struct {
	formatter.HeaderContext
	name  string
	image api.Image
}

func (r *imageRow) MarshalJSON() ([]byte, error) { return formatter.MarshalJSON(r) }

func (r *imageRow) Name() string        { return r.name }
func (r *imageRow) ID() string          { return imagebuild.ShortID(r.image.ID) }
func (r *imageRow) Digest() string      { return r.image.ID }
func (r *imageRow) Size() string        { return humanize.Bytes(r.image.Size) }
func (r *imageRow) Bytes() int64        { return r.image.Size }
func (r *imageRow) PushedAt() string    { return r.image.Pushed.Format(time.RFC3339) }
func (r *imageRow) PushedSince() string { return imagebuild.Age(r.image.Pushed) }
func (r *imageRow) Copies() string {
	return fmt.Sprintf("%d/%d", len(r.image.Holders), r.image.Managers)
}
func (r *imageRow) Holders() string { return strings.Join(r.image.Holders, ",") }

func (r *imageRow) Platforms() string {
	var names []string
	for _, p := range r.image.Platforms {
		names = append(names, screen.Cut(p.OS+"/"+p.Architecture, 40)) // an older manager accepts any text
	}
	return strings.Join(names, ",")
}

func (r *imageRow) UsedBy() string {
	if len(r.image.Services) == 0 && r.image.Needed {
		return "(a task or a rollback)"
	}
	return strings.Join(r.image.Services, ", ")
}
