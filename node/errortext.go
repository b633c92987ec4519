package node

import (
	"context"
	"fmt"
	"time"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// refusalText returns the reason in the body of a manager's refusal, or its HTTP status if there is none.
func refusalText(status string, body []byte) string {
	return apierror.WithoutRPCCode(apierror.Text(status, body))
}

// withTimeout is context.WithTimeout with a cause that reads better than "context deadline exceeded".
func withTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, d, fmt.Errorf("timed out after %s", d))
}
