package dockercli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/client/deploy"
)

// After Ctrl-C, the advice how to follow a deployment names the services or the stack.
func TestObjectNames(t *testing.T) {
	for line, want := range map[string]string{
		"service create --replicas 2 --name web image sleep 9": "web",
		"service create image":                                 "",
		"service scale web=2 worker=3":                         "web worker",
		"service update --image a=b web":                       "web",
		"stack deploy -c file.yml shop":                        "shop",
	} {
		words := strings.Fields(line)
		nouns := Nouns()
		noun := nouns[slices.IndexFunc(nouns, func(n Noun) bool { return n.Name == words[0] })]
		root, err := noun.Root(t.Context(), Env{
			Stdin:  io.NopCloser(strings.NewReader("")),
			Stdout: io.Discard,
			Stderr: io.Discard,
			Host:   daemonclient.DefaultHost,
		})
		if err != nil {
			t.Fatal(err)
		}
		cmd, rest, err := root.Find(words)
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.ParseFlags(rest); err != nil {
			t.Fatal(err)
		}
		if got := objectNames(cmd); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

// Under --watch and in "stack rm", errors are printed and not returned. They get the same words.
func TestPrintedErrorsAreReworded(t *testing.T) {
	var out strings.Builder
	e := Env{Stdout: &out, ErrorText: strings.ToUpper}
	dc, err := command.NewDockerCli(command.WithErrorStream(&out))
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprint(removalWriter{&recordingCLI{Cli: dc, describe: e.describe}}, "Failed to remove network a: in use")

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cmd, lists := &cobra.Command{}, 0
	cmd.SetContext(ctx)
	err = watch(dc, cmd, e, func() error {
		switch lists++; lists {
		case 2:
			return errors.New("no leader")
		case 3:
			cancel()
		}
		return nil
	})
	if want := "FAILED TO REMOVE NETWORK A: IN USE\n\nNO LEADER\n\n"; err != nil || out.String() != want {
		t.Errorf("got %q and %v, want %q", &out, err, want)
	}
}

func TestFailedReadsLeaveNoChangeToCheck(t *testing.T) {
	for text, want := range map[string]string{
		"the managers did not answer in time; check the change": "the managers did not answer in time\n" +
			"Run 'miniswarm doctor', then try again.",
		"the managers did not answer in time (no leader); check": "the managers did not answer in time (no leader)\n" +
			"Run 'miniswarm doctor', then try again.",
		"no leader": "no leader",
	} {
		if got := advice.Doctor(advice.FailedRead(errors.New(text))).Error(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAdviceSurvivesTheTimeout(t *testing.T) {
	limit := timeout.Limit(time.Millisecond)
	err := limit.Run(t.Context(), func(ctx context.Context) error {
		<-ctx.Done()
		return timeout.Advise(ctx, ctx.Err(), "The removal continues.")
	})
	if want := "timed out after 1ms\nThe removal continues."; err == nil || err.Error() != want {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestInterruptedDeploymentSaysWhatContinues(t *testing.T) {
	var out strings.Builder
	Noun{Name: "stack"}.printInterrupted(&out, &cobra.Command{Use: "deploy"}, deploy.Interrupted("It continues."))
	if out.String() != "Stopped waiting. It continues.\n" {
		t.Error(out.String())
	}
}
