package top

import (
	"context"
	"io"
	"math"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/recording"
)

// redrawInterval is the shortest pause between two redraws of the screen.
const redrawInterval = 250 * time.Millisecond

// Command returns the command "miniswarm top".
func Command(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "top", Usage: "Display a live view of nodes, load, tasks and problems", Category: cmdenv.GroupHealth,
		Description: `Each service gets a letter, and each of its tasks is shown as that letter:
uppercase while it runs, lowercase while it starts. A dot is a task that is
stopping, and ? is a task on a node that is down. The bars show the CPUs and
memory in use, and RESERVED what tasks have reserved of both. * marks the
leader, + the other managers. Nodes that do not fit on the screen are shown in
groups. Press Ctrl-C to exit.`,
		UsageText: "miniswarm top\nminiswarm top --once",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "once", Usage: "Print once and exit (the default without a terminal)"},
		},
		Action: func(c *cli.Context) error { return runTop(e, c) },
	}
}

func runTop(e *cmdenv.Env, c *cli.Context) error {
	s := screen.New(e.Stdout)
	if s.Terminal() && !c.Bool("once") {
		return followTop(c, s)
	}
	f, err := cmdenv.CurrentFrame(c)
	if err != nil {
		return err
	}
	cl, err := cmdenv.NewClient(c)
	if err != nil {
		return err
	}
	defer cl.Close()
	width, _ := s.Size()
	view := clusterView{frame: f, usage: readUsage(c.Context, cl)}
	_, err = io.WriteString(e.Stdout, view.text(f.Time, width, math.MaxInt32))
	return err
}

func followTop(c *cli.Context, s *screen.Screen) error {
	type update struct {
		frame simulate.Frame
		err   error
	}
	cl, err := cmdenv.NewClient(c)
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, stop := context.WithCancel(c.Context)
	updates, usageUpdates := make(chan update), make(chan clusterUsage)
	var reader sync.WaitGroup
	defer reader.Wait()
	defer stop()
	reader.Go(func() {
		for f, err := range cmdenv.FollowCluster(ctx, c, recording.Follow) {
			select {
			case updates <- update{f, err}:
			case <-ctx.Done():
			}
		}
	})
	reader.Go(func() {
		for more := true; more; more = retry.Sleep(ctx, time.Second) {
			select {
			case usageUpdates <- readUsage(ctx, cl):
			case <-ctx.Done():
			}
		}
	})
	var view clusterView
	var received time.Time
	var draw <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case view.usage = <-usageUpdates:
		case u := <-updates:
			if view.lost = u.err; u.err == nil {
				view.observe(u.frame)
				received = time.Now()
			} else if draw == nil {
				return cmdenv.WithAdvice(u.err, c)
			}
			if draw == nil {
				draw = time.After(0)
			}
		case <-draw:
			began := time.Now()
			width, height := s.Size()
			now := view.frame.Time.Add(began.Sub(received)) // by the leader's clock
			if err := s.Show(view.text(now, width, height-1)); err != nil {
				return err
			}
			draw = time.After(max(redrawInterval, 10*time.Since(began)))
		}
	}
}
