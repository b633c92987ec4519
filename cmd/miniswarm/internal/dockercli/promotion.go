package dockercli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// A promotion only stores the role. The node then copies the log, and votes once the leader has reached it.

const (
	promotionTimeout = 20 * time.Second
	promotionPoll    = 200 * time.Millisecond
)

// awaitPromotion makes "node update --role manager" wait as "node promote" does.
func awaitPromotion(rc *recordingCLI, update *cobra.Command) {
	run := update.RunE
	update.RunE = func(cmd *cobra.Command, args []string) error {
		role := cmd.Flags().Lookup("role").Value.String()
		if err := run(cmd, args); err != nil || role != string(swarm.NodeRoleManager) || rc.recorder().plan != nil {
			return err
		}
		return awaitVotes(cmd.Context(), rc.recorder().APIClient, args)
	}
}

// awaitVotes waits until promoted nodes can vote, and returns an error for each that cannot.
func awaitVotes(ctx context.Context, cl client.APIClient, ids []string) error {
	deadline := time.Now().Add(promotionTimeout)
	var errs []error
	for _, id := range ids {
		err := checkVote(ctx, cl, id)
		for err != nil && time.Now().Before(deadline) && retry.Sleep(ctx, promotionPoll) {
			err = checkVote(ctx, cl, id)
		}
		errs = append(errs, err)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return errors.Join(errs...)
}

func checkVote(ctx context.Context, cl client.APIClient, id string) error {
	n, _, err := cl.NodeInspectWithRaw(ctx, id)
	name := n.Description.Hostname
	switch {
	case err != nil:
		return fmt.Errorf("cannot check whether node %s has become a manager: %w", id, err)
	case n.ManagerStatus != nil && n.ManagerStatus.Reachability == swarm.ReachabilityReachable:
		return nil
	case n.Status.State != swarm.NodeStateReady:
		return fmt.Errorf("node %s is %s, so it cannot vote; it becomes a manager when it returns, "+
			"unless you run 'miniswarm node demote %[1]s'", name, n.Status.State)
	}
	addr := net.JoinHostPort(n.Status.Addr, "2377")
	if n.ManagerStatus != nil {
		addr = n.ManagerStatus.Addr
	}
	return fmt.Errorf("node %s cannot vote yet: the leader has not reached it at %s (TCP), or it is still copying the "+
		"cluster's data; open that port to the managers, and the promotion completes by itself, "+
		"or run 'miniswarm node demote %[1]s'", name, addr)
}
