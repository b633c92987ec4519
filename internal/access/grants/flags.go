package grants

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/go-units"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// Flags formats a grant, the permissions of a deploy key or read-only key, as the flags of 'access create'.
func Flags(g cluster.Grant) string {
	var flags []string
	add := func(flag string, given bool, values ...string) {
		if given {
			flags = append(flags, strings.TrimSpace(flag+" "+strings.Join(values, ",")))
		}
	}
	add("--read", g.Read)
	add("--logs", g.Logs)
	add("--deploy", len(g.Stacks) > 0, g.Stacks...)
	add("--domain", len(g.Domains) > 0, domain.Argument(strings.Join(g.Domains, ",")))
	add("--port", len(g.Ports) > 0, g.Ports...)
	add("--max-replicas", g.MaxReplicas > 0, fmt.Sprint(g.MaxReplicas))
	add("--max-bytes", g.MaxBytes > 0, units.BytesSize(float64(g.MaxBytes)))
	return strings.Join(flags, " ")
}

// Command returns the quoted command that gives a grant more rights, and keeps those that it has.
func Command(g *cluster.Grant, more cluster.Grant) string {
	more.Read, more.Logs = more.Read || g.Read, more.Logs || g.Logs
	more.Stacks, more.Domains = slices.Concat(g.Stacks, more.Stacks), slices.Concat(g.Domains, more.Domains)
	more.Ports = slices.Concat(g.Ports, more.Ports)
	more.MaxReplicas, more.MaxBytes = max(more.MaxReplicas, g.MaxReplicas), max(more.MaxBytes, g.MaxBytes)
	return fmt.Sprintf("'miniswarm access create %s %s --replace'", g.Name, Flags(more))
}
