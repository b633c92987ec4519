package dockercli

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/base/screen"
)

// watchInterval is the shortest pause between two lists.
const watchInterval = time.Second

// addWatchFlags adds --watch to the subcommands that print lists.
func addWatchFlags(dc *command.DockerCli, noun *cobra.Command, e Env) {
	for _, sub := range noun.Commands() {
		if !slices.Contains([]string{"ls", "ps", "services", "stats"}, sub.Name()) {
			continue
		}
		watches, run := sub.Flags().BoolP("watch", "w", false, "Refresh the list until you press Ctrl-C"), sub.RunE
		sub.RunE = func(cmd *cobra.Command, args []string) error {
			if !*watches {
				return run(cmd, args)
			}
			return watch(dc, cmd, e, func() error { return run(cmd, args) })
		}
	}
}

// watch shows what list prints, again and again. Only an error of the first list ends it: later ones, as during an
// election, are shown in place of the list.
func watch(dc *command.DockerCli, cmd *cobra.Command, e Env, list func() error) error {
	s := screen.New(e.Stdout)
	var text bytes.Buffer
	if err := command.WithCombinedStreams(&text)(dc); err != nil {
		return fmt.Errorf("cannot set up --watch for %s: %w; %s", cmd.CommandPath(), err, advice.ReportBug)
	}
	for first := true; ; first = false {
		text.Reset()
		began := time.Now()
		switch err := list(); {
		case cmd.Context().Err() != nil:
			return nil
		case err != nil && first:
			return err
		case err != nil:
			fmt.Fprintln(&text, e.describe(err))
		}
		if err := s.Show(text.String()); err != nil {
			return err
		}
		select {
		case <-cmd.Context().Done():
			return nil
		case <-time.After(max(watchInterval, time.Since(began))): // a long list must not keep the leader busy
		}
	}
}
