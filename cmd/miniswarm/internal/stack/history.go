package stack

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command/formatter"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/client/deploy"
	"github.com/miniswarm/miniswarm/internal/client/imagebuild"
)

// A release is one deployment or rollback of a stack. A withheld edit is a change to a project's files that was not
// copied into the volume made from them, for example because a task had changed the same file.

const (
	historyFormat      = "table {{.Release}}\t{{.When}}\t{{.Outcome}}\t{{.Changes}}"
	historyWithAuthors = "table {{.Release}}\t{{.When}}\t{{.Author}}\t{{.Outcome}}\t{{.Changes}}"
	// The table leaves out images' digests if the changes are longer than shortChanges, and cuts them at longChanges.
	shortChanges, longChanges = 80, 200
)

// imageWithDigest matches the change of an image whose name has stayed.
var imageWithDigest = regexp.MustCompile(`: image \S+@[0-9a-f]+`)

// HistoryCommand returns "stack history", which prints the release history.
func HistoryCommand(dc CLI) *cobra.Command {
	var format string
	var noTrunc bool
	cmd := &cobra.Command{
		Use: "history [OPTIONS] [STACK]", Short: "List the last ten deployments of a stack",
		Args: cobra.MatchAll(cli.RequiresMaxArgs(1), ValidNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			stack, err := daemonclient.Read[api.Stack](cmd.Context(), dc.Client(), api.StackHistory, nil, args[0])
			if err != nil {
				return err
			}
			if len(stack.Releases) == 0 {
				fmt.Fprintf(dc.Err(), "Stack %s has no history yet: it begins with the next 'miniswarm stack deploy'.\n",
					stack.Name)
			}
			return printHistory(dc, stack.Releases, format, noTrunc)
		},
	}
	cmd.Flags().StringVar(&format, "format", "", `Format output using a Go template, "table TEMPLATE" or "json"`)
	cmd.Flags().BoolVar(&noTrunc, "no-trunc", false, "Do not truncate output")
	return cmd
}

func printHistory(dc CLI, all []api.Release, format string, noTrunc bool) error {
	plain := format == "" || format == formatter.TableFormatKey
	if plain {
		format = historyFormat
		if slices.ContainsFunc(all, func(r api.Release) bool { return r.Author != "" }) {
			format = historyWithAuthors
		}
	}
	header := &releaseRow{}
	header.Header = formatter.SubHeaderContext{
		"Release": "RELEASE", "When": "WHEN", "Time": "TIME", "Outcome": "OUTCOME", "Reason": "REASON",
		"Changes": "CHANGES", "Author": "AUTHOR", "Withheld": "WITHHELD",
	}
	err := screen.PrintRows(dc.Out(), format, header, all, func(r api.Release) *releaseRow {
		return &releaseRow{r: r, cuts: plain && !noTrunc}
	})
	gap := "\n"
	for _, r := range all {
		if err == nil && plain && r.Reason != "" {
			result := "failed"
			if r.State == cluster.ReleaseSucceeded {
				result = "has recovered. It had failed"
			}
			_, err = fmt.Fprintf(dc.Out(), "%sRelease %d %s: %s\n", gap, r.Number, result, r.Reason)
			gap = ""
		}
		if err == nil && plain && len(r.Withheld) > 0 {
			_, err = fmt.Fprintf(dc.Out(), "%sRelease %d withheld edits: %s\n",
				gap, r.Number, deploy.DescribeWithheld(r.Withheld))
			gap = ""
		}
	}
	return err
}

// releaseRow has the fields of --format as its methods.
type releaseRow struct {
	formatter.HeaderContext
	r    api.Release
	cuts bool
}

func (r *releaseRow) MarshalJSON() ([]byte, error) { return formatter.MarshalJSON(r) }

func (r *releaseRow) Release() int    { return r.r.Number }
func (r *releaseRow) When() string    { return imagebuild.Age(r.r.Time) }
func (r *releaseRow) Time() string    { return r.r.Time.Local().Format(time.RFC3339) }
func (r *releaseRow) Author() string  { return r.r.Author }
func (r *releaseRow) Outcome() string { return string(r.r.State) }
func (r *releaseRow) Reason() string  { return r.r.Reason }

func (r *releaseRow) Withheld() string { return deploy.DescribeWithheld(r.r.Withheld) }

func (r *releaseRow) Changes() string {
	text := cmp.Or(strings.Join(r.r.Changes, "; "), "none")
	if origin := r.r.Origin(); origin != "" {
		text = "(" + origin + ") " + text
	}
	if r.cuts && len(text) > shortChanges {
		return formatter.Ellipsis(imageWithDigest.ReplaceAllString(text, ": image"), longChanges)
	}
	return text
}
