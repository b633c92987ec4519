package dockercli

import (
	"cmp"
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
)

// unknownService matches the errors about an unknown service. The last group is the name; the first of two is the
// stack. Docker's commands drop the codes of these errors, so only the text is left. It decides nothing but a hint.
var unknownService = []*regexp.Regexp{
	regexp.MustCompile(`(?m)daemon: service ([\w-]+) not found$`),
	regexp.MustCompile(`(?m)(?:no such (?:task or )?service:|cannot find service or task) ([\w-]+)(?:[;,]|$)`),
	regexp.MustCompile(`daemon: "([\w-]+)" is not a domain or a service`),
	regexp.MustCompile(`daemon: stack (\S+) has no service ([\w-]+);`),
}

const (
	suggestionTimeout = 3 * time.Second // the error must not wait long for its hint
	maxSuggestions    = 3
)

// addServiceSuggestions applies SuggestServices to the errors of all subcommands.
func addServiceSuggestions(dc command.Cli, noun *cobra.Command) {
	for _, sub := range noun.Commands() {
		if run := sub.RunE; run != nil {
			sub.RunE = func(cmd *cobra.Command, args []string) error {
				return SuggestServices(cmd.Context(), dc.Client, run(cmd, args))
			}
		}
	}
}

// SuggestServices adds the services that were probably meant to an error about unknown ones. It returns other errors as
// they are, without a call of connect. The names come from the caller's own list of services, which holds only what
// their key may see.
func SuggestServices(ctx context.Context, connect func() client.APIClient, err error) error {
	if err == nil {
		return nil
	}
	var unknown [][]string
	for _, pattern := range unknownService {
		unknown = append(unknown, pattern.FindAllStringSubmatch(err.Error(), -1)...)
	}
	if len(unknown) == 0 {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, suggestionTimeout)
	defer cancel()
	services, _ := connect().ServiceList(ctx, swarm.ServiceListOptions{}) // without a list, there is no hint
	for _, match := range unknown {
		stack, name := "", match[len(match)-1]
		if len(match) == 3 {
			stack = match[1]
		}
		switch meant := similarServices(name, stack, services); {
		case len(meant) == 1:
			err = advice.Add(err, "Did you mean '%s'?", meant[0])
		case len(meant) > 1:
			err = advice.Add(err, "Did you mean one of these? %s", humanize.FirstFew(meant, maxSuggestions))
		}
	}
	return err
}

// similarServices returns the services whose name, name without the stack prefix, or stack is most like word. If
// inStack is set, it looks only there, and returns names without the prefix.
func similarServices(word, inStack string, services []swarm.Service) []string {
	called := map[string][]string{} // the services that a word may stand for
	for _, s := range services {
		full, stack := s.Spec.Name, s.Spec.Labels[cluster.LabelStack]
		short, name := strings.TrimPrefix(full, stack+"_"), full
		if inStack != "" {
			name = short
		}
		if inStack == "" || inStack == stack {
			for _, alias := range []string{full, short, cmp.Or(stack, full)} {
				called[alias] = append(called[alias], name)
			}
		}
	}
	meant := called[word]
	if meant == nil {
		meant = called[Similar(word, slices.Sorted(maps.Keys(called)))]
	}
	if slices.Contains(meant, word) { // the service exists, so the error has another cause
		return nil
	}
	return slices.Compact(slices.Sorted(slices.Values(meant)))
}
