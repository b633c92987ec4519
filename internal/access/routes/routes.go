// Package routes lists the API routes that deploy keys and read-only keys may call, according to their permissions
// (grant). What is not listed is refused.
package routes

import (
	"net/http"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/grants"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// Class says who may call a route, and what its endpoint sees of the cluster.
type Class int

// The classes. Except in Deploy, an endpoint can change nothing and reads only a view (package view).
const (
	// Refused is for administrators.
	Refused Class = iota
	// Any is for every grant. Without Read, other stacks are not in the view.
	Any
	// Explain is like Any. But what is said about a grant's own service takes the other stacks into account.
	Explain
	// Read is about the whole cluster.
	Read
	// Logs needs Logs, or else finds only the grant's own stacks.
	Logs
	// Deploy needs a stack. The endpoint reads the whole state, and must check what the request names.
	Deploy
)

// Of returns the class of a pattern of the daemon's ServeMux.
func Of(pattern string) Class { return Table[api.Route(pattern)] }

// Check returns why a grant may not send a request that matches the pattern, or nil.
func Check(g *cluster.Grant, pattern string, r *http.Request) error {
	if grants.IsDiscovery(g) && !slices.Contains(forDiscovery, pattern) {
		return apierror.NotGranted.Mark(apierror.New(http.StatusForbidden,
			"a container with the label miniswarm.socket=discover may only list services, tasks, "+
				"networks and nodes (not %s %.200s); without the label it has full access",
			r.Method, r.URL.EscapedPath()))
	}
	deploys := len(g.Stacks) > 0
	var more cluster.Grant
	switch class := Of(pattern); {
	case class == Any, class == Explain, class == Read && g.Read, class == Logs && (g.Logs || deploys),
		class == Deploy && deploys:
		return nil
	case class == Read:
		more.Read = true
	case class == Logs:
		more.Read, more.Logs = true, true
	case class == Deploy:
		more.Stacks = []string{"STACK"}
	default:
		return Refusal(g, r)
	}
	return apierror.NotGranted.Mark(apierror.New(http.StatusForbidden,
		"the key %s may not do this (%s %.200s); an administrator can allow it with %s",
		g.Name, r.Method, r.URL.EscapedPath(), grants.Command(g, more)))
}

// Refusal is the error for a request that no grant allows.
func Refusal(g *cluster.Grant, r *http.Request) error {
	return apierror.NotGranted.Mark(apierror.New(http.StatusForbidden,
		"the key %s may not do this (%s %.200s), and no permission allows it; ask an administrator to run the command",
		g.Name, r.Method, r.URL.EscapedPath()))
}
