package dockercli

import (
	"context"
	"fmt"
	"sync"

	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/stream/portforward"
)

// forwardService returns "service forward", the command for port forwarding to a replica.
func forwardService(dc command.Cli) *cobra.Command {
	return &cobra.Command{
		Use:               "forward SERVICE[.SLOT]|TASK [LOCAL:]PORT...",
		Short:             "Forward local (loopback) ports to a replica",
		Args:              cli.RequiresMinArgs(2),
		ValidArgsFunction: completeServices(dc),
		RunE: func(cmd *cobra.Command, args []string) error {
			var mappings []portforward.Mapping
			for _, arg := range args[1:] {
				m, err := portforward.ParseMapping(arg)
				if err != nil {
					return cli.StatusError{Status: "service forward: " + err.Error(), StatusCode: ExitUsage}
				}
				mappings = append(mappings, m)
			}
			return forwardPorts(cmd.Context(), dc, args[0], mappings)
		},
	}
}

// forwardPorts forwards to the replica that ref names at the time of each connection, until ctx ends.
func forwardPorts(ctx context.Context, dc command.Cli, ref string, mappings []portforward.Mapping) error {
	cl := dc.Client()
	_, choice, err := findReplica(ctx, cl, ref)
	if err != nil {
		return err
	}
	var listeners []portforward.Listener
	for _, m := range mappings {
		l, err := portforward.Listen(m)
		if err != nil {
			return err
		}
		defer l.Close()
		listeners = append(listeners, l)
	}
	if choice != "" {
		fmt.Fprintln(dc.Err(), choice)
	}
	for _, l := range listeners {
		fmt.Fprintf(dc.Out(), "Forwarding %s to port %d of %s\n", l.Addr(), l.Remote, ref)
	}
	var printing sync.Mutex
	portforward.Forwarder{
		Choose: func(ctx context.Context) (string, error) {
			task, _, err := findReplica(ctx, cl, ref)
			return task, err
		},
		Dial:     cl.Dialer(),
		Parallel: daemonclient.ParallelRequests(dc.DockerEndpoint().Host),
		Failed: func(m portforward.Mapping, err error) {
			printing.Lock()
			defer printing.Unlock()
			fmt.Fprintf(dc.Err(), "Cannot forward a connection to port %d of %s: %v\n", m.Remote, ref, err)
		},
	}.Serve(ctx, listeners)
	return nil
}
