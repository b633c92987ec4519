package clikit

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
)

// CompletionScripts complete with names from the cluster, such as host names, which other machines choose. The shell
// must take them as text: bash's compgen -W, for example, would run a $(command) in a name.
var CompletionScripts = map[string]string{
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

// Complete returns the flags or commands that may follow words, or else the arguments of the command. current is the
// beginning of the word at the cursor.
func Complete(app *cli.App, words []string, current string, arguments func(*cli.Command) []string) (found []string) {
	flags, commands := app.Flags, app.Commands
	cmd, _ := FindCommand(app, words)
	if cmd != nil {
		flags, commands = cmd.Flags, cmd.Subcommands
	}
	switch {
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
		found = visibleNames(commands)
	default:
		found = arguments(cmd)
	}
	return slices.Sorted(slices.Values(found))
}
