package dockercli

import (
	"fmt"

	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/compose"
)

// LoadCompose reads Compose files as "stack deploy ARGS..." does, without a daemon. args are --compose-file, --profile,
// --env-file and the name of the stack.
func LoadCompose(e Env, args []string) (*compose.Stack, error) {
	base, err := command.NewDockerCli(command.WithInputStream(e.Stdin), command.WithErrorStream(e.Stderr))
	if err != nil {
		return nil, fmt.Errorf("cannot set up the command: %w; %s", err, reportBug)
	}
	cmd := &cobra.Command{Use: "deploy"}
	addComposeFlags(cmd)
	if err := cmd.ParseFlags(args); err != nil {
		return nil, err
	}
	rc := &recordingCLI{Cli: base}
	stack, err := loadStack(rc, cmd, compose.Options{})
	if err == nil {
		printNotes(rc, stack)
	}
	return stack, err
}
