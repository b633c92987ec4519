package node

import (
	"context"
	"fmt"
	"regexp"
	"time"

	"github.com/miniswarm/miniswarm/internal/httpreason"
)

// rpcCode is Docker's prefix for errors that came over gRPC.
var rpcCode = regexp.MustCompile(`^rpc error: code = \w+ desc = `)

// refusalText returns the reason in the body of a manager's refusal, or its HTTP status if there is none.
func refusalText(status string, body []byte) string {
	return rpcCode.ReplaceAllString(httpreason.Of(status, body), "")
}

// withTimeout is context.WithTimeout with a cause that reads better than "context deadline exceeded".
func withTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, d, fmt.Errorf("timed out after %s", d))
}
