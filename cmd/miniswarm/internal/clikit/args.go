package clikit

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
)

// FlagsFirst moves flags in front of the arguments. The library, urfave/cli, stops looking for flags at the first
// argument, but people type "join HOST --token X". It leaves Docker's commands, the command of "lab exec", and
// everything after "--" as they are.
func FlagsFirst(app *cli.App, args []string) []string {
	if len(args) == 0 {
		return args
	}
	if len(args) > 2 && args[1] == "help" { // "help lab up" means "lab up --help"
		return slices.Concat(args[:1], args[2:], []string{"--help"})
	}
	args = subcommandFirst(app, args)
	cmd, n := FindCommand(app, args[1:])
	n++
	if n < len(args) && (cmd == nil || len(cmd.Subcommands) > 0) {
		// args[n] is no command. With --help, the library would not fail.
		return slices.DeleteFunc(slices.Clone(args), func(w string) bool { return w == "--help" || w == "-h" })
	}
	if cmd == nil || cmd.SkipFlagParsing {
		return args
	}
	out, rest := slices.Clone(args[:n]), args[n:]
	var words []string
	for len(rest) > 0 {
		w := rest[0]
		if w == "--" || len(words) > 1 && cmd.Name == "exec" {
			break
		}
		rest = rest[1:]
		if (w == "--help" || w == "-h") && len(cmd.Subcommands) == 0 {
			return append(out[:n], w) // after an argument, the library would look for a subcommand of that name
		}
		if !strings.HasPrefix(w, "-") || w == "-" {
			words = append(words, w)
			continue
		}
		out = append(out, w)
		if hasSeparateValue(cmd.Flags, w) && len(rest) > 0 {
			out = append(out, rest[0])
			rest = rest[1:]
		}
	}
	return slices.Concat(out, words, rest)
}

// subcommandFirst turns "lab --name x up" into "lab up --name x". Only subcommands have flags.
func subcommandFirst(app *cli.App, args []string) []string {
	start := skipFlags(app.Flags, args, 1)
	if start >= len(args) || app.Command(args[start]) == nil {
		return args
	}
	for _, sub := range app.Command(args[start]).Subcommands {
		if i := skipFlags(sub.Flags, args, start+1); i < len(args) && sub.HasName(args[i]) {
			return slices.Concat(args[:start+1], args[i:i+1], args[start+1:i], args[i+1:])
		}
	}
	return args
}

// skipFlags returns the index of the first word from i on that is neither a flag nor the value of one.
func skipFlags(flags []cli.Flag, args []string, i int) int {
	for ; i < len(args) && strings.HasPrefix(args[i], "-"); i++ {
		if hasSeparateValue(flags, args[i]) {
			i++
		}
	}
	return i
}

// takeNoArguments are the commands that take no arguments, with a hint for the error. The library would ignore
// arguments, but "lab down mine" must not remove another lab.
var takeNoArguments = map[string]string{
	"init":       "",
	"leave":      " It removes this machine from its cluster. To make another node leave, run it there.",
	"info":       "",
	"version":    "",
	"events":     "",
	"top":        "",
	"doctor":     "",
	"daemon":     "",
	"start":      " It starts the daemon. For a service, run 'miniswarm service scale NAME=1'.",
	"stop":       " It stops the daemon. For a service, run 'miniswarm service scale NAME=0'.",
	"update":     " It changes the cluster's settings. For a service, run 'miniswarm service update'.",
	"unlock":     " Type the key when the command asks for it, so that it is not in the shell's history.",
	"unlock-key": "",
	"ca":         "",
	"recover":    " Name the backup with --from.",
	"lb":         " Name the nodes with --to.",
	"access ls":  "",
	"lab up":     " Name the lab with --name.",
	"lab down":   " Name the lab with --name.",
	"lab ls":     " Name the lab with --name.",
}

// refuseArguments makes arguments of a command an error.
func refuseArguments(path, hint string, c *cli.Command) {
	act := c.Action
	c.Action = func(ctx *cli.Context) error {
		if ctx.NArg() > 0 {
			return UsageError("%s takes no arguments.%s\nSee '%[1]s --help'.", path, hint)
		}
		return act(ctx)
	}
}

// FindCommand follows the names of commands in args. It returns the last command, and how many of args lead to it.
func FindCommand(app *cli.App, args []string) (*cli.Command, int) {
	var cmd *cli.Command
	flags, commands := app.Flags, app.Commands
	for i := 0; i < len(args); i++ {
		if strings.HasPrefix(args[i], "-") {
			if len(commands) == 0 {
				return cmd, i
			}
			if hasSeparateValue(flags, args[i]) {
				i++
			}
			continue
		}
		at := slices.IndexFunc(commands, func(c *cli.Command) bool { return c.HasName(args[i]) })
		if at < 0 {
			return cmd, i
		}
		cmd = commands[at]
		flags, commands = cmd.Flags, cmd.Subcommands
		if len(commands) == 0 {
			return cmd, i + 1
		}
	}
	return cmd, len(args)
}

// hasSeparateValue reports whether a word is a flag whose value is the next word.
func hasSeparateValue(flags []cli.Flag, word string) bool {
	name := strings.TrimLeft(word, "-")
	if strings.Contains(name, "=") {
		return false
	}
	for _, f := range flags {
		if slices.Contains(f.Names(), name) {
			d, ok := f.(cli.DocGenerationFlag)
			return ok && d.TakesValue()
		}
	}
	return false
}

// FlagValue returns the value of a flag in words, or the fallback if the flag is not there.
func FlagValue(words []string, fallback string, names ...string) string {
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
