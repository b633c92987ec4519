package main

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// shortID is the length of a container's id in its host name, by which a replica names itself.
const shortID = 12

// checkReach checks that port 80 of each of the nodes leads to every container. It waits for replicas that do not
// listen yet.
func (s *demo) checkReach(ctx context.Context, containers map[string]string, nodes ...string) error {
	for _, node := range nodes {
		missing := map[string]bool{}
		for id := range containers {
			missing[id[:shortID]] = true
		}
		if err := await(ctx, func() error {
			for range len(containers) {
				replica, err := fetch(ctx, "http://"+s.address(node)+"/healthz")
				if err != nil {
					return expect(false, "port 80 of %s does not route to a replica: %v"+bugHint, node, err)
				}
				delete(missing, replica)
			}
			return expect(len(missing) == 0, "port 80 of %s routes to only %d of the %d replicas, not to %s"+bugHint, node,
				len(containers)-len(missing), len(containers), strings.Join(slices.Sorted(maps.Keys(missing)), ", "))
		}); err != nil {
			return err
		}
	}
	s.out.ok("each of the %d replicas responds through each of %s", len(containers), strings.Join(nodes, ", "))
	return nil
}

// waitForResponse waits until an address responds.
func waitForResponse(ctx context.Context, u string) error {
	return await(ctx, func() error {
		_, err := fetch(ctx, u)
		return expect(err == nil, "%s does not respond: %v", u, err)
	})
}

// newConnections has a connection for each request, because the routing mesh chooses a replica for each connection.
var newConnections = &http.Client{Timeout: userTimeout, Transport: &http.Transport{DisableKeepAlives: true}}

// fetch requests a page, and returns the name of the replica that has responded.
func fetch(ctx context.Context, u string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u, nil)
	if err != nil {
		return "", err
	}
	resp, err := newConnections.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("the status is %s", resp.Status)
	}
	return resp.Header.Get("X-Replica"), nil
}
