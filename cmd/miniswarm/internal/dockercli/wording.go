package dockercli

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/docker/cli/cli/streams"
	"github.com/docker/docker/api/types/swarm"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// clusterWords turns Docker's word "swarm" into ours, in the phrases of its help and confirmations.
var clusterWords = strings.NewReplacer(
	"the swarm", "the cluster",
	"Manage Swarm ", "Manage ",
	"to swarm agents", "to the nodes",
	"to Swarm agents", "to the nodes",
	"Create swarm ", "Create the ",
)

// adaptHelp gives the help of a noun our words, and the flags that are parsed before Docker's command runs.
func adaptHelp(root, noun *cobra.Command) {
	root.PersistentFlags().Lookup("help").ShorthandDeprecated = ""
	noun.Short = clusterWords.Replace(noun.Short)
	noun.Long = fmt.Sprintf("%s\n\nFrom another machine: miniswarm --host ssh://USER@MANAGER %s COMMAND",
		noun.Short, noun.Name())
	for _, sub := range noun.Commands() {
		sub.Short = clusterWords.Replace(sub.Short)
		sub.Flags().VisitAll(func(f *pflag.Flag) { f.Usage = clusterWords.Replace(f.Usage) })
		if slices.Contains(readingCommands, sub.Name()) {
			sub.Flags().Bool(flagStale, false, "Allow reads without a leader; results may be out of date")
		}
		if noun.Name() == "service" && sub.Name() == "create" {
			listCommonFlagsFirst(root, sub)
		}
	}
}

// rewordingWriter applies clusterWords. Docker's commands write each confirmation at once.
type rewordingWriter struct{ io.Writer }

func (w rewordingWriter) Write(p []byte) (int, error) {
	if _, err := clusterWords.WriteString(w.Writer, string(p)); err != nil {
		return 0, err
	}
	return len(p), nil
}

// TwoManagersWarning is for a cluster that has exactly two managers.
const TwoManagersWarning = "Warning: with two managers, you cannot manage the cluster if either one fails. " +
	"Add a third with 'miniswarm node promote'."

// confirmRoleChange gives "node promote" and "node demote" our words, and warnings about the result.
func confirmRoleChange(rc *recordingCLI, cmd *cobra.Command) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		// A manager that demotes itself cannot be asked afterwards. The command reports errors itself.
		nodes, _ := rc.Client().NodeList(cmd.Context(), swarm.NodeListOptions{})
		promotes := cmd.Name() == "promote"
		var confirmations bytes.Buffer
		rc.out = streams.NewOut(rewordingWriter{&confirmations})
		err := run(cmd, args)
		if err == nil && promotes && rc.recorder().plan == nil {
			promoted := slices.Sorted(maps.Keys(rc.recorder().nodeSpecs))
			if err := awaitVotes(cmd.Context(), rc.recorder().APIClient, promoted); err != nil {
				return err
			}
		}
		rc.out = nil
		fmt.Fprint(rc.Out(), confirmations.String())
		if err != nil || rc.recorder().plan != nil {
			return err
		}
		managers := 0
		for _, n := range nodes {
			_, named := rc.recorder().nodeSpecs[n.ID]
			if named && promotes || !named && n.Spec.Role == swarm.NodeRoleManager {
				managers++
			}
		}
		if managers == 2 {
			fmt.Fprintln(rc.Err(), TwoManagersWarning)
		}
		return nil
	}
}
