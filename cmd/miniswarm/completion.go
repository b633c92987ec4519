package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/dockercli"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/lab"
)

// completeName is the hidden command that the completion scripts run. Its arguments are the words before the cursor,
// without the program's name, and the beginning of the word at the cursor, which may be empty.
const completeName = "__complete"

// completionScripts complete with names from the cluster, such as host names, which other machines choose. The shell
// must take them as text: bash's compgen -W, for example, would run a $(command) in a name.
var completionScripts = map[string]string{
	"bash": `_miniswarm() {
    local word
    COMPREPLY=()
    while IFS= read -r word; do
        [[ $word == *[:=] ]] && compopt -o nospace 2>/dev/null
        printf -v word %q "$word"
        COMPREPLY+=("$word")
    done < <("${COMP_WORDS[0]}" __complete "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null)
}
complete -o default -F _miniswarm miniswarm
`,
	"zsh": `#compdef miniswarm
_miniswarm() {
    local -a found
    found=("${(@f)$("${words[1]}" __complete "${(@)words[2,CURRENT]}" 2>/dev/null)}")
    if [ -n "${found[*]}" ]; then compadd -a found; else _files; fi
}
# As a file in fpath, this script is itself the first call of the function.
if [ "${funcstack[1]}" = _miniswarm ]; then _miniswarm; else compdef _miniswarm miniswarm; fi
`,
	"fish": `function __miniswarm_complete
    set -l words (commandline -opc)
    set -l current (commandline -ct)
    $words[1] __complete $words[2..-1] "$current" 2>/dev/null
end
complete -c miniswarm -a '(__miniswarm_complete)'
`,
}

func completionCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:      "completion",
		Usage:     "Print the completion script for a shell",
		ArgsUsage: "bash|zsh|fish",
		Category:  groupTools,
		UsageText: `source <(miniswarm completion bash)
miniswarm completion zsh > ~/.zfunc/_miniswarm
miniswarm completion fish > ~/.config/fish/completions/miniswarm.fish`,
		Action: func(c *cli.Context) error {
			script, ok := completionScripts[c.Args().First()]
			if !ok || c.NArg() != 1 {
				return usageError("miniswarm completion: name your shell: bash, zsh or fish")
			}
			_, err := fmt.Fprint(e.stdout, script)
			return err
		},
	}
}

func completeCommand(e *env) *cli.Command {
	return &cli.Command{
		Name: completeName, Hidden: true, SkipFlagParsing: true, HideHelp: true,
		Action: func(c *cli.Context) error {
			words := c.Args().Slice()
			if len(words) == 0 {
				return nil
			}
			last := len(words) - 1
			for _, found := range complete(c.Context, e, c.App, c.String(flagHost), words[:last], words[last]) {
				if strings.HasPrefix(found, words[last]) {
					fmt.Fprintln(e.stdout, found)
				}
			}
			return nil
		},
	}
}

// complete returns the words that may follow words; current is the beginning of the one at the cursor.
func complete(ctx context.Context, e *env, app *cli.App, host string, words []string, current string) []string {
	cmd, n := findCommand(app, words)
	if cmd != nil && cmd.SkipFlagParsing {
		nouns := dockercli.Nouns()
		i := slices.IndexFunc(nouns, func(n dockercli.Noun) bool { return n.Name == cmd.Name })
		if i < 0 {
			return nil
		}
		host = daemonclient.URL(flagValue(words[:n], host, flagHost, "H"))
		return nouns[i].Complete(ctx, e.docker(host, false), words[n:], current)
	}
	flags, commands := app.Flags, app.Commands
	if cmd != nil {
		flags, commands = cmd.Flags, cmd.Subcommands
	}
	var found []string
	switch {
	case slices.Contains(words, "lab") && words[len(words)-1] == "--to":
		found = labHosts(words)
	case len(words) > 0 && hasSeparateValue(flags, words[len(words)-1]):
		return nil
	case strings.HasPrefix(current, "-"):
		for _, f := range flags {
			for _, name := range f.Names() {
				if len(name) > 1 {
					found = append(found, "--"+name)
				}
			}
		}
		found = append(found, "--help")
	case len(commands) > 0:
		for _, c := range commands {
			if !c.Hidden {
				found = append(found, c.Name)
			}
		}
	case cmd != nil && slices.Contains(words, "lab"):
		found = labHosts(words)
	case cmd != nil:
		found = fixedArguments[cmd.Name]
	}
	return slices.Sorted(slices.Values(found))
}

var fixedArguments = map[string][]string{"token": {"worker", "manager"}, "completion": {"bash", "fish", "zsh"}}

// flagValue returns the value of a flag in words, or the fallback if the flag is not there.
func flagValue(words []string, fallback string, names ...string) string {
	for i, w := range words {
		name, value, hasValue := strings.Cut(strings.TrimLeft(w, "-"), "=")
		if !strings.HasPrefix(w, "-") || !slices.Contains(names, name) {
			continue
		}
		if hasValue {
			return value
		}
		if i+1 < len(words) {
			return words[i+1]
		}
	}
	return fallback
}

// labHosts returns the hosts of the lab that the command line or the environment names.
func labHosts(words []string) []string {
	name := flagValue(words, cmp.Or(os.Getenv(envLabName), defaultLab), "name")
	l, err := lab.Open(flagValue(words, os.Getenv(envLabRoot), "state-dir"), name)
	if err != nil {
		return nil
	}
	hosts, err := l.Hosts()
	if err != nil {
		return nil
	}
	var names []string
	for _, h := range hosts {
		names = append(names, h.Name)
	}
	return names
}
