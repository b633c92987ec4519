package dockercli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/daemonclient"
)

// printNodeWarnings prints what nodes know to be wrong with a service that has converged: a port that a program holds,
// a replica that does not listen, an image that could not be pulled.
func printNodeWarnings(ctx context.Context, rc *recordingCLI, id string) {
	body, err := daemonclient.Get(ctx, rc.Client(), "/miniswarm/services/"+url.PathEscape(id)+"/warnings")
	var answer struct {
		Warnings []struct {
			Nodes   []string
			Message string
		}
	}
	if err != nil || json.Unmarshal(body, &answer) != nil {
		return // the change has succeeded all the same, and earlier releases have no such page
	}
	for _, w := range answer.Warnings {
		nodes := strings.Join(w.Nodes[:min(len(w.Nodes), maxReasons)], ", ")
		if len(w.Nodes) > maxReasons {
			nodes += fmt.Sprintf(" and %d more", len(w.Nodes)-maxReasons)
		}
		line := fmt.Sprintf("Warning: service %s on %s: %s", rc.recorder().serviceName(id), nodes, w.Message)
		fmt.Fprintln(rc.Err(), withoutControls(line))
	}
}
