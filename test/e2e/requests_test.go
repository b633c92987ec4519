package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
)

// askAllReplicas sends up to 4*n requests until each of the replicas has responded. Their keys are the host names of
// their containers. It returns an error if a request fails, if another container responds, or if a replica saw another
// client address than expected; an empty client stands for any.
func askAllReplicas(replicas map[string]string, n int, ask func() (response, error), client string) error {
	seen := map[string]int{}
	for range n * 4 {
		a, err := ask()
		if err != nil {
			return err
		}
		if replicas[a.Replica] == "" {
			return fmt.Errorf("%s answered, but is not one of the replicas", a.Replica)
		}
		if client != "" && a.from() != client {
			return fmt.Errorf("the replica on %s saw %s, not the client %s", replicas[a.Replica], a.Client, client)
		}
		if seen[a.Replica]++; len(seen) == len(replicas) {
			return nil
		}
	}
	return fmt.Errorf("of %d replicas only these answered: %v", len(replicas), seen)
}

// waitRouted waits until each of the replicas responds on a published port of each host. A task is Running before
// the nodes have routes to it.
func (c *testCluster) waitRouted(t *testing.T, all []replica, port int, hosts ...string) {
	t.Helper()
	for _, host := range hosts {
		eventually(t, host+" reaches every replica", stepTimeout, func() error {
			request := func() (response, error) { return ask(t.Context(), c.addr(host, port)) }
			return askAllReplicas(byShortID(all), 2*len(all), request, "")
		})
	}
}

// primeReplica sends a request to the prime service over a connection of its own, and returns the replica that
// responded.
func primeReplica(ctx context.Context, addr string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/primes?start=1&end=10", nil)
	if err != nil {
		return "", err
	}
	resp, err := newConnections.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	var primes []int
	if err := json.NewDecoder(resp.Body).Decode(&primes); err != nil || len(primes) != 4 {
		return "", fmt.Errorf("%s: %s, primes %v: %w", addr, resp.Status, primes, err)
	}
	return resp.Header.Get("X-Replica"), nil
}

// runWitness runs the witness as a client on a host, outside of any container.
func (c *testCluster) runWitness(t *testing.T, host string, args ...string) (response, error) {
	return parseResponse(c.Output(t.Context(), host, append([]string{c.witnessBinary()}, args...)...))
}

func (c *testCluster) witnessBinary() string {
	return filepath.Join(filepath.Dir(c.binary), "witness")
}

func parseResponse(out string, err error) (a response, _ error) {
	if err != nil {
		return a, err
	}
	return a, json.Unmarshal([]byte(out), &a)
}

// tasks lists the tasks of a service that should run.
func (c *testCluster) tasks(ctx context.Context, service string) ([]swarm.Task, error) {
	return c.swarm(c.leader()).TaskList(ctx, swarm.TaskListOptions{
		Filters: filters.NewArgs(filters.Arg("service", service), filters.Arg("desired-state", "running")),
	})
}

// hostOf returns an address without its port.
func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return host
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// writeFile creates a file that the hosts can read too, because they share the machine's disk.
func writeFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}
