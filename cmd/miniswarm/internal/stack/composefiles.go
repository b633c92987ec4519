package stack

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
)

// stdinFile is the name by which Docker's commands mean a Compose file on standard input.
const stdinFile = "-"

// addComposeFlags adds the flags of a command that reads Compose files.
func addComposeFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringSliceP("compose-file", "c", nil,
		`Path to a Compose file, or "-" to read from stdin (default: the one in the current directory, `+
			"as with Docker Compose)")
	f.StringSlice("profile", nil, `Enable a Compose profile; "*" means all (default $COMPOSE_PROFILES)`)
	f.StringSlice("env-file", nil, "Read variables from this file instead of .env; shell variables take precedence")
}

// ConfigCommand returns "stack config".
func ConfigCommand(dc command.Cli) *cobra.Command {
	cmd := &cobra.Command{
		Use: "config [OPTIONS]", Short: "Print the final Compose file, after merging and interpolation",
		Args: cli.NoArgs, ValidArgsFunction: cobra.NoFileCompletions,
	}
	addComposeFlags(cmd)
	skip := cmd.Flags().Bool("skip-interpolation", false, "Skip interpolation and output only merged config")
	format := cmd.Flags().String("format", "yaml", `Output format: "yaml" or "json"`)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		write := (*compose.Stack).YAML
		if strings.EqualFold(*format, "json") {
			write = (*compose.Stack).JSON
		} else if !strings.EqualFold(*format, "yaml") {
			return fmt.Errorf("unknown format %q: use yaml or json", *format)
		}
		stack, err := loadStack(dc, cmd, compose.Options{SkipInterpolation: *skip})
		if err != nil {
			return err
		}
		printNotes(dc, stack)
		text, err := write(stack)
		if err != nil {
			return err
		}
		_, err = dc.Out().Write(text)
		return err
	}
	return cmd
}

// loadStack reads the Compose files that the command line names.
func loadStack(dc command.Cli, cmd *cobra.Command, opts compose.Options) (*compose.Stack, error) {
	f := cmd.Flags()
	names, err := f.GetStringSlice("compose-file")
	if err != nil {
		return nil, err
	}
	opts.Name, opts.Environment = f.Arg(0), environment()
	if f.Changed("profile") {
		if opts.Profiles, err = f.GetStringSlice("profile"); err != nil {
			return nil, err
		}
	}
	if opts.EnvFiles, err = f.GetStringSlice("env-file"); err != nil {
		return nil, err
	}
	if opts.NameAfterDir = !f.Changed("compose-file"); opts.NameAfterDir {
		if names, err = compose.FindFiles(opts); err != nil {
			return nil, err
		}
		if len(names) > 1 { // an override may be meant for development
			fmt.Fprintln(dc.Err(), "Reading", strings.Join(names, " and "))
		}
	}
	if err := readFiles(dc, names, &opts); err != nil {
		return nil, err
	}
	return compose.Load(opts)
}

// DefaultToProject gives a command without arguments the stack that "stack deploy" would deploy.
func DefaultToProject(dc command.Cli, cmd *cobra.Command) {
	cmd.Long = cmd.Short + ".\nSTACK defaults to the Compose project in the current directory."
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			return run(cmd, args)
		}
		name, err := projectName(dc)
		if err != nil {
			return advice.Add(fmt.Errorf("no stack name given: %w", err),
				"Run '%s STACK' with a name from 'miniswarm stack ls'.", cmd.CommandPath())
		}
		return run(cmd, []string{name})
	}
}

func projectName(dc command.Cli) (string, error) {
	opts := compose.Options{Environment: environment(), NameAfterDir: true}
	names, err := compose.FindFiles(opts)
	if errors.Is(err, compose.ErrNoFile) {
		return "", errors.New("this directory has no compose.yaml or docker-compose.yml")
	} else if err != nil {
		return "", err
	}
	if err := readFiles(dc, names, &opts); err != nil {
		return "", err
	}
	name, err := compose.StackName(opts)
	return name, cmp.Or(err, ValidNames(nil, []string{name}))
}

func environment() map[string]string {
	env := make(map[string]string)
	for _, pair := range os.Environ() {
		if name, value, ok := strings.Cut(pair, "="); ok && name != "" {
			env[name] = value
		}
	}
	return env
}

// readFiles sets the files and the directory of opts.
func readFiles(dc command.Cli, names []string, opts *compose.Options) (err error) {
	for _, name := range names {
		file := compose.File{Name: name}
		if name == stdinFile {
			file.Name = "stdin"
			file.Text, err = inputfile.Read(dc.In())
		} else {
			file.Text, err = inputfile.ReadFile(name)
		}
		if err != nil {
			return fmt.Errorf("cannot read the Compose file: %w", err)
		}
		opts.Files = append(opts.Files, file)
	}
	if len(names) > 0 && names[0] != stdinFile {
		opts.Dir = filepath.Dir(names[0])
	}
	opts.Dir, err = filepath.Abs(opts.Dir)
	return err
}

// printNotes prints the notes about keys that are ignored or read in another way.
func printNotes(dc command.Cli, stack *compose.Stack) {
	for _, n := range stack.Notes {
		fmt.Fprintln(dc.Err(), n)
	}
}

// LoadCompose reads Compose files as "stack deploy ARGS..." does, without a daemon. args are --compose-file, --profile,
// --env-file and the name of the stack. The contents of secrets and configs need not exist.
func LoadCompose(stdin io.ReadCloser, stderr io.Writer, args []string) (*compose.Stack, error) {
	dc, err := command.NewDockerCli(command.WithInputStream(stdin), command.WithErrorStream(stderr))
	if err != nil {
		return nil, fmt.Errorf("cannot set up the command: %w; %s", err, advice.ReportBug)
	}
	cmd := &cobra.Command{Use: "deploy"}
	addComposeFlags(cmd)
	if err := cmd.ParseFlags(args); err != nil {
		return nil, err
	}
	stack, err := loadStack(dc, cmd, compose.Options{SkipContents: true})
	if err == nil {
		printNotes(dc, stack)
	}
	return stack, err
}
