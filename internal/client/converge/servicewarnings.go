package converge

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// nodeWarnings returns what nodes know to be wrong with a service that has converged: a port that a program holds,
// a replica that does not listen, an image that could not be pulled.
func (w Waiter) nodeWarnings(ctx context.Context, id string) api.WarningsResponse {
	var query url.Values
	if w.OfRelease { // its outcome covers the domains
		query = url.Values{"requests": {"false"}}
	}
	response, err := daemonclient.Read[api.WarningsResponse](ctx, w.Client, api.ServiceWarnings, query, id)
	if err != nil {
		return api.WarningsResponse{} // the change has succeeded all the same
	}
	return response
}

// printWarnings prints the addresses of a service that has converged, and then what is wrong with it.
func (w Waiter) printWarnings(id string, response api.WarningsResponse, quiet bool) {
	var addresses []string
	for _, url := range response.URLs {
		name, _, _ := strings.Cut(strings.TrimPrefix(url, "https://"), "/")
		addresses = append(addresses, url+domain.Spelling(name))
	}
	if urls := strings.Join(addresses, ", "); urls != "" && !quiet {
		fmt.Fprintln(w.Out, screen.WithoutControls("Address of "+w.ServiceName(id)+": "+urls))
	}
	if len(response.SetAside) > 0 && !w.OfRelease { // a release names them at its end
		fmt.Fprintf(w.Err, "Warning: recent updates of %s have set writes aside, and its replicas do NOT have them; "+
			"'miniswarm doctor' says how to save them before they expire\n", w.ServiceName(id))
	}
	for _, warning := range response.Warnings {
		isRepeated := warning.Note && w.IsNewNote != nil && !w.IsNewNote(w.ServiceName(id), warning.Message)
		if isRepeated {
			continue
		}
		fmt.Fprintln(w.Err, w.warningLine(id, warning))
	}
}

func (w Waiter) warningLine(id string, warning api.ServiceWarning) string {
	nodes := humanize.FirstFew(warning.Nodes, maxReasons)
	return screen.WithoutControls(fmt.Sprintf("Warning: service %s on %s: %s", w.ServiceName(id), nodes, warning.Message))
}

// downtimeWarnings says why a failed start-first update has stopped old replicas all the same.
func (w Waiter) downtimeWarnings(ctx context.Context, svc swarm.Service) (lines []string) {
	if c := svc.Spec.UpdateConfig; svc.UpdateStatus == nil || c == nil || c.Order != swarm.UpdateOrderStartFirst {
		return nil
	}
	for _, warning := range w.nodeWarnings(ctx, svc.ID).Warnings {
		if warning.Downtime {
			lines = append(lines, w.warningLine(svc.ID, warning))
		}
	}
	return lines
}

// ClosedPorts returns the published ports that do not respond, by service ID.
func (r *Rollout) ClosedPorts(ctx context.Context) map[string][]swarm.PortConfig {
	closed := make(map[string][]swarm.PortConfig)
	hasChanged := slices.ContainsFunc(r.services, func(f *trackedService) bool { return !f.Unchanged })
	for _, f := range r.services {
		closed[f.ID] = f.closedPorts
		if hasChanged && len(f.closedPorts) > 0 { // they may have opened during the wait for other services
			closed[f.ID] = r.w.nodeWarnings(ctx, f.ID).Closed
		}
	}
	return closed
}
