// Package caller says who has sent a request. The daemon learns that from the connection, never from the request.
package caller

import (
	"context"

	"github.com/miniswarm/miniswarm/cluster"
)

// GrantLabel precedes the name of a caller's own grant in the Labels of /info.
const GrantLabel = "miniswarm.grant="

// Caller is the sender of a request. The zero Caller is an administrator whose login is not known.
type Caller struct {
	// Grant restricts the caller. It is nil for users of the plain socket, who may do everything.
	Grant *cluster.Grant
	// Login is the user at the other end of the plain socket.
	Login string
}

type key struct{}

// With returns a context for the requests of c.
func With(ctx context.Context, c Caller) context.Context { return context.WithValue(ctx, key{}, c) }

// Of returns the sender of the request that ctx belongs to.
func Of(ctx context.Context) Caller {
	c, _ := ctx.Value(key{}).(Caller)
	return c
}

// IsKey reports whether a request has only the permissions of a grant, as those of deploy keys and read-only keys do.
func IsKey(ctx context.Context) bool { return Of(ctx).Grant != nil }
