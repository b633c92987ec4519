package dockercli

import (
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/flags"
	"github.com/docker/cli/cli/streams"
	"github.com/docker/docker/client"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/converge"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/client/deploy"
)

// ExitUsage is Docker's exit code for a command line that makes no sense.
const ExitUsage = 125

// Env is what a command gets from outside.
type Env struct {
	Stdin          io.ReadCloser
	Stdout, Stderr io.Writer
	// Host is the daemon's address.
	Host string
	// Version of this program, for the daemon's log.
	Version string
	// Stale accepts outdated responses, which a manager without a leader can still give.
	Stale bool
	// ErrorText words the errors that a command prints instead of returning them; nil leaves them.
	ErrorText func(string) string

	completing bool // the command line is only completed, not executed
}

// describe returns an error as it would be printed if a command returned it.
func (e Env) describe(err error) string {
	text := daemonclient.WithAdvice(err, e.Host).Error()
	if e.ErrorText == nil {
		return text
	}
	return e.ErrorText(text)
}

const flagStale = "stale"

// Run executes the command line "miniswarm NOUN ARGS..." against the daemon.
func (n Noun) Run(ctx context.Context, e Env, args []string) error {
	if len(args) > 0 && args[0] == "help" {
		args = append(slices.Clone(args[1:]), "--help")
	}
	interrupted := ctx
	waits := slices.Contains(waitingCommands, n.Name+" "+firstWord(args))
	if waits {
		var stop context.CancelFunc
		ctx, stop = converge.WithGrace(ctx)
		defer stop()
	}
	var options []command.CLIOption
	if e.Stale, args = takeStaleFlag(e.Stale, args); e.Stale {
		cl, staleness, err := daemonclient.NewStale(e.Host, e.Version)
		if err != nil {
			return err
		}
		defer staleness.Print(e.Stderr)
		options = append(options, command.WithAPIClient(cl))
	}
	root, err := n.Root(ctx, e, options...)
	if err != nil {
		return err
	}
	root.SetArgs(append([]string{n.Name}, args...))
	ran, err := root.ExecuteContextC(ctx)
	if waits && interrupted.Err() != nil {
		_, notBegun := errors.AsType[deploy.NotBegun](err)
		if dryRun, _ := ran.Flags().GetBool(flagDryRun); !dryRun { // not every command has the flag
			n.printInterrupted(e.Stderr, ran, err)
		}
		// After Ctrl-C, Docker's progress display returns no error, and a build fails because it gets the signal too.
		if err == nil || notBegun {
			err = context.Canceled
		}
	}
	if exit, ok := errors.AsType[oneOffExit](err); ok {
		exit.Status = err.Error() // with any hint that was added
		return exit.StatusError   // also after Ctrl-C, which the task's command has handled
	}
	if err != nil && (ctx.Err() != nil || errors.Is(err, context.Canceled)) {
		return fmt.Errorf("%s: %w", n.Name, context.Canceled)
	}
	return daemonclient.WithAdvice(suggestCommand(err, ran, firstWord(args)), e.Host)
}

// printInterrupted says what becomes of a change after Ctrl-C.
func (n Noun) printInterrupted(w io.Writer, cmd *cobra.Command, err error) {
	if continues, ok := errors.AsType[deploy.Interrupted](err); ok {
		fmt.Fprintln(w, "Stopped waiting.", continues)
		return
	}
	if _, notBegun := errors.AsType[deploy.NotBegun](err); notBegun {
		fmt.Fprintln(w, "Stopped before the deployment began: nothing in the stack was changed.")
		return
	}
	if cmd.Name() == "deploy" {
		fmt.Fprintln(w, "Stopped waiting. Any changes already sent continue; to follow and finish them, deploy again.")
		return
	}
	names := objectNames(cmd)
	if n.Name == "stack" {
		names, _, _ = strings.Cut(names, " ") // without the number of a release
	}
	follow := "ps " + names
	if names == "" {
		follow = "ls"
	}
	fmt.Fprintf(w, "Stopped waiting. Any changes already sent continue; to follow them, run:\n    miniswarm %s %s\n",
		n.Name, follow)
	if undo, ok := errors.AsType[converge.Undo](err); ok {
		fmt.Fprintln(w, undo)
	}
	if n.Name == "stack" && cmd.Name() == "rollback" {
		fmt.Fprintln(w, "If some services were still waiting for others, repeat the command with the release's number.")
	}
}

// Root returns a root command that has Docker's help and error texts and this noun as its only subcommand.
func (n Noun) Root(ctx context.Context, e Env, options ...command.CLIOption) (*cobra.Command, error) {
	cl := daemonclient.NewForDockerCommands(e.Host, e.Version)
	if cl != nil {
		options = slices.Insert(options, 0, command.WithAPIClient(cl)) // the caller's client wins
	}
	base, err := command.NewDockerCli(append([]command.CLIOption{
		command.WithBaseContext(ctx),
		command.WithInputStream(e.Stdin),
		command.WithOutputStream(e.Stdout),
		command.WithErrorStream(e.Stderr),
		command.WithUserAgent("miniswarm/" + e.Version),
	}, options...)...)
	if err != nil {
		return nil, fmt.Errorf("cannot set up the command: %w; %s", err, advice.ReportBug)
	}
	root := &cobra.Command{
		Use: "miniswarm", SilenceErrors: true, SilenceUsage: true, TraverseChildren: true,
		PersistentPreRunE: func(*cobra.Command, []string) error { return nil }, // Docker's help command calls it
	}
	cli.SetupRootCommand(root)
	root.Annotations = nil
	root.CompletionOptions.DisableDefaultCmd = true
	opts := flags.NewClientOptions()
	opts.Hosts = []string{cmp.Or(e.Host, "unix:///nowhere")} // an empty address would lead to the Docker Engine
	if err := base.Initialize(opts); err != nil {
		return nil, daemonclient.HostError(e.Host, err)
	}
	if cl != nil {
		_ = client.WithHTTPHeaders(customHeaders(base.ConfigFile().HTTPHeaders))(cl) // cannot fail
	}
	markTerminals(base, e)
	rc := &recordingCLI{Cli: base, version: e.Version, describe: e.describe}
	rc.terminal = streams.NewOut(screen.Raw(e.Stdout))
	noun := n.new(rc)
	for _, extra := range n.extra {
		noun.AddCommand(extra(rc))
	}
	if n.adapt != nil {
		n.adapt(rc, noun)
	}
	adaptTaskTables(rc, noun)
	addTimeouts(noun)
	addServiceSuggestions(rc, noun)
	addWatchFlags(base, noun, e)
	useRawStreamsForData(base, noun, e)
	checkHostFirst(base, noun, opts, e.Host)
	addExamples(noun)
	adaptHelp(root, noun)
	if e.completing {
		completeByName(rc, noun)
	}
	root.AddCommand(noun)
	root.SetOut(e.Stdout)
	root.SetErr(e.Stderr)
	return root, nil
}

// customHeaders returns the HTTP headers that Docker's own client would send. A malformed environment variable is
// rejected in checkHostFirst.
func customHeaders(configured map[string]string) map[string]string {
	fields, err := csv.NewReader(strings.NewReader(os.Getenv("DOCKER_CUSTOM_HEADERS"))).Read()
	if err != nil {
		return configured
	}
	headers := map[string]string{}
	for _, field := range fields {
		name, value, _ := strings.Cut(field, "=")
		headers[strings.TrimSpace(name)] = value
	}
	return headers
}

// checkHostFirst makes the subcommands refuse a malformed address. Docker's code would exit without a hint. The check
// does not connect.
func checkHostFirst(dc *command.DockerCli, noun *cobra.Command, opts *flags.ClientOptions, host string) {
	for _, sub := range noun.Commands() {
		run := sub.RunE
		if run == nil || sub.Name() == "config" { // "stack config" needs no daemon
			continue
		}
		sub.RunE = func(cmd *cobra.Command, args []string) error {
			if _, err := command.NewAPIClientFromFlags(opts, dc.ConfigFile()); err != nil || host == "" {
				return daemonclient.HostError(host, err)
			}
			return run(cmd, args)
		}
	}
}

// waitingCommands wait until the cluster has done what they asked for.
var waitingCommands = []string{
	"service create", "service scale", "service update", "service rollback", "service restart",
	"stack deploy", "stack up", "stack rollback",
}

// objectNames returns the names of the services or the stack that a command line is about, or "" if it names none.
func objectNames(cmd *cobra.Command) string {
	if f := cmd.Flags().Lookup("name"); f != nil { // service create, whose arguments are an image and a command
		return f.Value.String()
	}
	var names []string
	for _, arg := range cmd.Flags().Args() {
		name, _, _ := strings.Cut(arg, "=") // service scale web=3
		names = append(names, name)
	}
	return strings.Join(names, " ")
}

// readingCommands are the subcommands that accept --stale among their own flags, because they change nothing.
var readingCommands = []string{"ls", "list", "ps", "inspect", "services", "explain", "history"}

// takeStaleFlag returns whether stale responses are accepted, and the arguments without --stale.
func takeStaleFlag(stale bool, args []string) (bool, []string) {
	if !slices.Contains(readingCommands, firstWord(args)) {
		return stale, args
	}
	isFlag := func(arg string) bool { return arg == "--"+flagStale }
	return stale || slices.ContainsFunc(args, isFlag), slices.DeleteFunc(slices.Clone(args), isFlag)
}

// firstWord returns the first argument that is not a flag.
func firstWord(args []string) string {
	for _, arg := range args {
		if !strings.HasPrefix(arg, "-") {
			return arg
		}
	}
	return ""
}
