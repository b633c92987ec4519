package node

import (
	"context"
	"fmt"

	"github.com/miniswarm/miniswarm/internal/health/notify"
)

// This file connects alerts to a manager. The leader reports the cluster's problems, and a manager that has no leader
// reports that itself. A survey is one check of the cluster for problems (problemcollector.go). A problem Says what is
// wrong, and its Cure is a hint.

func newReporter(lm *localManager) *notify.Reporter {
	return &notify.Reporter{
		Store: lm.store, Logger: lm.membership.logger,
		Leads:      func() bool { return lm.manager.Dispatcher() != nil },
		Leaderless: func() []notify.Problem { return leaderless(lm) },
		Survey: func(ctx context.Context) notify.Survey {
			ctx, cancel := context.WithTimeout(ctx, alertTimeout)
			defer cancel()
			_, survey := lm.problemCollector.survey(ctx)
			return survey
		},
	}
}

func leaderless(lm *localManager) []notify.Problem {
	if _, leader, _ := lm.manager.Leader(); leader != "" {
		return nil
	}
	id := lm.membership.nodeID
	name := lm.store.Snapshot().NodeName(id)
	return []notify.Problem{{
		Key:  "leader/" + id,
		Says: fmt.Sprintf("manager %s has no leader: it is cut off, or half or more of the managers are down", name),
		Cure: "Containers keep running, but without a leader nothing is replaced. Run 'miniswarm doctor' on " + name + ".",
	}}
}
