package dockercli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api/advice"
)

// Similar returns the name that was probably meant by a mistyped word, or "". At most two letters differ, or all
// letters are there in another order.
func Similar(word string, names []string) string {
	// Letters in another order first: "fial" is nearer to "fail" than to "fill".
	sorted := func(s string) string { return string(slices.Sorted(slices.Values([]byte(s)))) }
	if i := slices.IndexFunc(names, func(name string) bool { return sorted(name) == sorted(word) }); i >= 0 {
		return names[i]
	}
	known := &cobra.Command{}
	for _, name := range names {
		known.AddCommand(&cobra.Command{Use: name, Run: func(*cobra.Command, []string) {}})
	}
	for distance := range min(len(word)/3, 2) + 1 { // the nearest first: "workr2" is "worker2", not "worker1"
		known.SuggestionsMinimumDistance = distance
		if found := known.SuggestionsFor(word); len(found) > 0 {
			return found[0]
		}
	}
	return ""
}

// suggestCommand adds the most similar subcommand to Docker's error about an unknown one. It returns other errors as
// they are.
func suggestCommand(err error, noun *cobra.Command, word string) error {
	if err == nil || !strings.Contains(err.Error(), "unknown command: "+noun.CommandPath()+" "+word+"\n") {
		return err
	}
	var names []string
	for _, c := range noun.Commands() {
		if c.IsAvailableCommand() {
			names = append(names, c.Name())
		}
	}
	if name := Similar(word, names); name != "" {
		return advice.Add(err, "Did you mean '%s %s'?", noun.CommandPath(), name)
	}
	if noun.Name() == "domain" {
		return advice.Add(err, "'miniswarm service update' has --domain-add and --domain-rm, and "+
			"'miniswarm domain ls' shows the domains.")
	}
	return err
}
