package clikit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/pflag"
	"github.com/urfave/cli/v2"
)

// Docker's commands and our own are made with different libraries. The functions here write the help of our own
// commands in the style of Docker's. A command has its summary in Usage, more text in Description, and examples in
// UsageText.

// HelpWidth is the number of columns that the help may use.
const HelpWidth = 80

// asTemplate returns a text as a template, which is what the library wants.
func asTemplate(text string) string { return strings.ReplaceAll(text, "{{", "{{`{{`}}") }

// commandHelp returns the help of a command.
func commandHelp(path string, c *cli.Command) string {
	var b strings.Builder
	b.WriteString("Usage:  " + path)
	if len(c.VisibleFlags()) > 0 {
		b.WriteString(" [OPTIONS]")
	}
	if len(c.Subcommands) > 0 {
		b.WriteString(" COMMAND")
	}
	fmt.Fprintln(&b, strings.TrimRight(" "+c.ArgsUsage, " "))
	writeBody(&b, c.Usage, c.Description, c.Aliases, c.UsageText)
	if len(c.Subcommands) > 0 {
		writeCommands(&b, "Commands", c.Subcommands)
	}
	writeFlags(&b, "Options", c.Flags)
	if len(c.Subcommands) > 0 {
		fmt.Fprintf(&b, "\nRun '%s COMMAND --help' for more information on a command.\n", path)
	}
	return b.String()
}

// appHelp returns the help of miniswarm itself.
func appHelp(app *cli.App, groups []string) string {
	var b strings.Builder
	b.WriteString("Usage:  miniswarm [OPTIONS] COMMAND\n")
	writeBody(&b, app.Usage, app.Description, nil, app.UsageText)
	for _, group := range groups {
		writeCommands(&b, group, slices.DeleteFunc(slices.Clone(app.Commands), func(c *cli.Command) bool {
			return c.Category != group
		}))
	}
	writeFlags(&b, "Global Options",
		append(app.Flags, &cli.BoolFlag{Name: "version", Aliases: []string{"v"}, Usage: "Print the version"}))
	b.WriteString("\nRun 'miniswarm COMMAND --help' for more information on a command.\n" +
		"The docker command works as well: docker -H unix:///run/miniswarm.sock node ls\n")
	return b.String()
}

func writeBody(b *strings.Builder, summary, description string, aliases []string, examples string) {
	fmt.Fprintf(b, "\n%s\n", summary)
	if description != "" {
		fmt.Fprintf(b, "\n%s\n", strings.TrimSpace(description))
	}
	if len(aliases) > 0 {
		fmt.Fprintf(b, "\nAliases:\n  %s\n", strings.Join(aliases, ", "))
	}
	if examples != "" {
		fmt.Fprintf(b, "\nExamples:\n  %s\n", strings.ReplaceAll(strings.TrimSpace(examples), "\n", "\n  "))
	}
}

func writeCommands(b *strings.Builder, heading string, commands []*cli.Command) {
	width := 0
	for _, c := range commands {
		width = max(width, len(c.Name))
	}
	fmt.Fprintf(b, "\n%s:\n", heading)
	for _, c := range commands {
		if !c.Hidden && c.Name != "help" {
			fmt.Fprintf(b, "  %-*s   %s\n", max(width, 8), c.Name, c.Usage)
		}
	}
}

func writeFlags(b *strings.Builder, heading string, flags []cli.Flag) {
	set := pflag.NewFlagSet("", pflag.ContinueOnError)
	for _, f := range flags {
		set.AddFlag(describeFlag(f))
	}
	if set.HasFlags() {
		fmt.Fprintf(b, "\n%s:\n%s\n", heading, strings.TrimRight(set.FlagUsagesWrapped(HelpWidth), "\n"))
	}
}

// flagType is the type of a flag in the help. The rest of pflag.Value is not used.
type flagType string

func (t flagType) Type() string   { return string(t) }
func (flagType) String() string   { return "" }
func (flagType) Set(string) error { return nil }

// describeFlag returns a flag in the form that Docker's help prints.
func describeFlag(f cli.Flag) *pflag.Flag {
	out := &pflag.Flag{Name: f.Names()[0]}
	for _, name := range f.Names()[1:] {
		if len(name) == 1 {
			out.Shorthand = name
		}
	}
	var (
		value, text string // the default, and words for it
		env         []string
	)
	switch f := f.(type) {
	case *cli.StringFlag:
		out.Value, out.Usage, env, text = flagType("string"), f.Usage, f.EnvVars, f.DefaultText
		if f.Value != "" {
			value = fmt.Sprintf("%q", f.Value)
		}
	case *cli.StringSliceFlag:
		out.Value, out.Usage, env, text = flagType("list"), f.Usage, f.EnvVars, f.DefaultText
	case *cli.BoolFlag:
		out.Value, out.Usage, env, text = flagType("bool"), f.Usage, f.EnvVars, f.DefaultText
	case *cli.IntFlag:
		out.Value, out.Usage, env, text, value = flagType("int"), f.Usage, f.EnvVars, f.DefaultText, nonZero(f.Value)
	case *cli.Int64Flag:
		out.Value, out.Usage, env, text, value = flagType("int"), f.Usage, f.EnvVars, f.DefaultText, nonZero(f.Value)
	case *cli.UintFlag:
		out.Value, out.Usage, env, text, value = flagType("uint"), f.Usage, f.EnvVars, f.DefaultText, nonZero(f.Value)
	case *cli.Uint64Flag:
		out.Value, out.Usage, env, text, value = flagType("uint"), f.Usage, f.EnvVars, f.DefaultText, nonZero(f.Value)
	case *cli.Float64Flag:
		out.Value, out.Usage, env, text, value = flagType("float"), f.Usage, f.EnvVars, f.DefaultText, nonZero(f.Value)
	case *cli.DurationFlag:
		out.Value, out.Usage, env, text = flagType("duration"), f.Usage, f.EnvVars, f.DefaultText
		value = DurationText(f.Value)
	case *cli.GenericFlag:
		out.Value, out.Usage = flagType(f.Value.(pflag.Value).Type()), f.Usage
	default:
		panic(fmt.Sprintf("bug in miniswarm: the help cannot describe flag --%s of type %T", out.Name, f))
	}
	if len(env) > 0 {
		out.Usage += " [$" + env[0] + "]"
	}
	switch value = cmp.Or(text, value); {
	case text != "" && !unicode.IsDigit(rune(text[0])): // words, not a value to type
		out.Usage += " (default: " + text + ")"
	case value != "":
		out.Usage += " (default " + value + ")"
	}
	return out
}

func nonZero[T int | int64 | uint | uint64 | float64](v T) string {
	if v == 0 {
		return ""
	}
	return fmt.Sprint(v)
}

// DurationText returns a duration without the zero minutes and seconds at its end, "2160h" for 2160h0m0s.
func DurationText(d time.Duration) string {
	if d == 0 {
		return ""
	}
	text := d.String()
	if rest, ok := strings.CutSuffix(text, "m0s"); ok {
		text = rest + "m"
	}
	if rest, ok := strings.CutSuffix(text, "h0m"); ok {
		text = rest + "h"
	}
	return text
}
