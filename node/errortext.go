package node

import (
	"context"
	"fmt"
	"time"
)

// withTimeout is context.WithTimeout with a cause that reads better than "context deadline exceeded".
func withTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, d, fmt.Errorf("timed out after %s", d))
}
