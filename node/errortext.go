package node

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"
)

// rpcCode is Docker's prefix for errors that came over gRPC.
var rpcCode = regexp.MustCompile(`^rpc error: code = \w+ desc = `)

// refusalText returns the reason in the body of a manager's refusal, or its HTTP status if there is none.
func refusalText(status string, body []byte) string {
	var refusal struct{ Message string }
	if json.Unmarshal(body, &refusal) != nil {
		refusal.Message = string(body)
	}
	return cmp.Or(rpcCode.ReplaceAllString(strings.TrimSpace(refusal.Message), ""), status)
}

// withTimeout is context.WithTimeout with a cause that reads better than "context deadline exceeded".
func withTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, d, fmt.Errorf("timed out after %s", d))
}
