package stack

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/docker/cli/cli"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/converge"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
)

// RollbackCommand returns "stack rollback". The caller adds --dry-run.
func RollbackCommand(dc CLI) *cobra.Command {
	b := rollback{dc: dc}
	cmd := &cobra.Command{
		Use: "rollback [OPTIONS] STACK [RELEASE]", Short: "Bring back an earlier release of a stack",
		Long: "Bring back the images, settings, files, secrets and configs of an earlier\n" +
			"release: the one with the number RELEASE in 'miniswarm stack history', or the\n" +
			"last one that succeeded before the newest. Data stays as it is, and no job or\n" +
			"migration runs again.",
		Args: cli.RequiresRangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err := ValidNames(cmd, args[:1]); err != nil {
				return err
			}
			if b.stack = args[0]; len(args) > 1 {
				b.request.To, err = strconv.Atoi(strings.TrimLeft(args[1], "#v"))
				if err != nil || b.request.To < 1 {
					return fmt.Errorf("invalid release %q: use a number from 'miniswarm stack history %s'",
						args[1], b.stack)
				}
			}
			b.request.DryRun, _ = cmd.Flags().GetBool("dry-run")
			return b.run(cmd.Context())
		},
	}
	cmd.Flags().BoolVarP(&b.detach, "detach", "d", false, "Do not wait until the services run")
	cmd.Flags().BoolVarP(&b.quiet, "quiet", "q", false, "Suppress progress output")
	return cmd
}

// rollback is one rollback of a stack. The leader makes all its changes at once.
type rollback struct {
	dc            CLI
	stack         string
	request       api.RollbackRequest
	detach, quiet bool

	// answer is set once the leader has accepted the request.
	answer api.RollbackAnswer
}

func (b *rollback) run(ctx context.Context) (err error) {
	if b.answer, err = daemonclient.RollBackStack(ctx, b.dc.Client(), b.stack, b.request); err != nil {
		return explainOldManager(err)
	}
	out, to := b.dc.Out(), fmt.Sprintf("release %d (%s)", b.answer.To.Number, when(b.answer.To))
	switch {
	case b.request.DryRun:
		fmt.Fprintf(out, "Stack %s would go back to %s.\n", b.stack, to)
	case b.answer.Release == nil:
		fmt.Fprintf(out, "Nothing to change: stack %s has the services of %s%s.\n", b.stack, to, b.exceptions())
	default:
		fmt.Fprintf(out, "Rolling back stack %s to %s\n", b.stack, to)
	}
	for _, note := range b.answer.Notes {
		fmt.Fprintln(b.dc.Err(), note)
	}
	if b.request.DryRun {
		_, err := fmt.Fprintln(out, strings.TrimRight(b.answer.Plan, "\n"))
		return err
	}
	for _, name := range b.answer.Removed {
		fmt.Fprintln(out, "Removing service", name)
	}
	if b.detach {
		for _, svc := range b.answer.Changed {
			fmt.Fprintln(out, "Rolling back service", svc.Name)
		}
		return nil
	}
	err = b.wait(ctx)
	if b.answer.Release != nil {
		r := release{dc: b.dc, stack: b.stack, id: b.answer.Release.ID, written: true}
		r.end(ctx, outcomeOf(ctx, err, false))
	}
	return err
}

// exceptions continues a sentence which says that the stack is as in the release.
func (b *rollback) exceptions() string {
	if len(b.answer.Unrestored) == 0 {
		return ""
	}
	return ", except for the definition of " + strings.Join(b.answer.Unrestored, ", ")
}

func (b *rollback) wait(ctx context.Context) error {
	w := b.dc.Waiter()
	w.OfRelease = true
	// If nothing was changed, a service may have gone back by itself. That is what was asked for.
	w.Changes = converge.Changes{Rollback: b.answer.Release == nil}
	rollout := w.Rollout(b.quiet, daemonclient.ParallelRequests(b.dc.DockerEndpoint().Host))
	defer rollout.Close()
	for _, svc := range b.answer.Kept {
		headline := "Service " + svc.Name + " is unchanged"
		rollout.Add(ctx, converge.Written{ID: svc.ID, Name: svc.Name, Headline: headline, Unchanged: true})
	}
	for _, svc := range b.answer.Changed {
		rollout.Add(ctx, converge.Written{ID: svc.ID, Name: svc.Name, Headline: "Rolling back service " + svc.Name})
	}
	return rollout.Wait(ctx)
}
