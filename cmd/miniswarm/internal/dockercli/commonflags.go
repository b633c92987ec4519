package dockercli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// commonCreateFlags come first in the help of "service create", where they would be lost among a hundred others.
var commonCreateFlags = []string{
	"name", "replicas", "publish", "env", "mount", "network", "secret", "constraint", "mode", "detach",
}

// listCommonFlagsFirst splits the options in the help of "service create" into two lists.
func listCommonFlagsFirst(root, create *cobra.Command) {
	// Docker's template lists the flags of a command, so each list gets a command that only holds its flags.
	cobra.AddTemplateFunc("flagsByUse", func(cmd *cobra.Command) map[string]*cobra.Command {
		common, other := &cobra.Command{}, &cobra.Command{}
		common.Flags().SortFlags = false
		for _, name := range commonCreateFlags {
			common.Flags().AddFlag(cmd.Flags().Lookup(name))
		}
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if !slices.Contains(commonCreateFlags, f.Name) {
				other.Flags().AddFlag(f)
			}
		})
		return map[string]*cobra.Command{"Common": common, "Other": other}
	})
	const (
		oneList  = "\n\nOptions:\n{{ wrappedFlagUsages . | trimRightSpace}}"
		twoLists = "{{range $use, $flags := flagsByUse .}}" +
			"\n\n{{$use}} Options:\n{{wrappedFlagUsages $flags | trimRightSpace}}{{end}}"
	)
	create.SetUsageTemplate(strings.Replace(root.UsageTemplate(), oneList, twoLists, 1))
}
