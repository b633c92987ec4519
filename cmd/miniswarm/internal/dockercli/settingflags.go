package dockercli

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/cli/cli"
	"github.com/docker/cli/opts"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// addSettingFlags gives a command "create" or "update" the flags for miniswarm's own settings of a scope: node, service
// or container. Settings are stored as labels. The flags work through Docker's own flags for labels, so that every
// client of Docker's API can read and set the same.
func addSettingFlags(cmd *cobra.Command, scope settings.Scope) {
	when, label, add := settings.AtCreation, "label", ""
	if cmd.Name() == "update" {
		when, add = settings.AtUpdate, "-add"
	}
	if scope == settings.Container {
		label = "container-label"
	}
	if scope == settings.Service && when == settings.AtUpdate {
		runBefore(cmd, announceRestrictions) // it runs after the hooks below
	}
	f := cmd.Flags()
	for _, s := range settings.Of(scope) {
		if !s.HasFlag(when) {
			continue
		}
		declareFlag(f, s)
		runBefore(cmd, func(*cobra.Command) error {
			if !f.Changed(s.Name) || s == settings.DomainHeader { // see applyHeaderFlag
				return nil
			}
			switch value, err := s.ValueOfFlag(flagText(f.Lookup(s.Name)), time.Now()); {
			case err != nil:
				return flagError("--"+s.Name, err)
			case when == settings.AtCreation && strings.TrimSpace(value) == "" &&
				slices.Contains(domain.Restrictions, s.Label):
				return flagError("--"+s.Name, errors.New("it is empty, so it would not restrict access: set the "+
					"variable that gives it its value, or omit the flag"))
			case value != "":
				return f.Set(label+add, s.Label+"="+value)
			case scope == settings.Node: // Docker refuses to remove a label that the node lacks
				return errors.Join(f.Set(label+add, s.Label+"="), f.Set(label+"-rm", s.Label))
			case when == settings.AtUpdate:
				return f.Set(label+"-rm", s.Label)
			}
			return nil
		})
	}
	if scope == settings.Node { // the daemon's response has warnings only for services
		runBefore(cmd, func(cmd *cobra.Command) error {
			labels := opts.ConvertKVStringsToMap(f.Lookup(label + add).Value.(*opts.ListOpts).GetSlice())
			for _, warning := range settings.Warnings(scope, labels) {
				cmd.PrintErrln(warning)
			}
			return nil
		})
	}
}

// announceRestrictions tells the leader which access restrictions the flags of "service update" set or remove. These
// are basic auth and the IP allowlist. An update sends the whole spec, so the leader could not otherwise tell a
// deliberate change from a value that is only repeated or omitted.
func announceRestrictions(cmd *cobra.Command) error {
	for _, flag := range []string{"label-add", "label-rm"} {
		for _, item := range cmd.Flags().Lookup(flag).Value.(*opts.ListOpts).GetSlice() {
			if label, _, _ := strings.Cut(item, "="); slices.Contains(domain.Restrictions, label) {
				cmd.SetContext(daemonclient.WithHeader(cmd.Context(), api.HeaderRestrict, label))
			}
		}
	}
	return nil
}

func declareFlag(f *pflag.FlagSet, s *settings.Setting) {
	switch {
	case s.Type == settings.Bool:
		f.Bool(s.Name, s.Bool(nil), s.Help)
	case s.Type == settings.List:
		f.StringArray(s.Name, nil, s.Help)
	case s.Default != "": // the other types are strings here, so that an empty value can remove the label
		f.String(s.Name, "", s.Help+" (default "+s.Default+")")
	default:
		f.String(s.Name, "", s.Help)
	}
}

func flagText(f *pflag.Flag) string {
	if list, ok := f.Value.(pflag.SliceValue); ok {
		return strings.Join(list.GetSlice(), ",")
	}
	return f.Value.String()
}

// scheduleMakesAJob gives "service create --schedule" the mode replicated-job, unless the user names a mode.
func scheduleMakesAJob(create *cobra.Command) {
	runBefore(create, func(cmd *cobra.Command) error {
		if f := cmd.Flags(); flagText(f.Lookup(settings.Schedule.Name)) != "" && !f.Changed("mode") {
			return f.Set("mode", "replicated-job")
		}
		return nil
	})
}

func flagError(flag string, err error) error {
	return cli.StatusError{Status: fmt.Sprintf("invalid %s: %v", flag, err), StatusCode: ExitUsage}
}

// runBefore makes a command call f first, and stop if f returns an error.
func runBefore(cmd *cobra.Command, f func(*cobra.Command) error) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := f(cmd); err != nil {
			return err
		}
		return run(cmd, args)
	}
}
