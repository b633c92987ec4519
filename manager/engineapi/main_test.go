package engineapi

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/miniswarm/miniswarm/manager/engineapi/internal/localengine"
)

func TestMain(m *testing.M) {
	// No test on the real clock is to reach these limits. Their own tests use virtual time.
	localengine.PingTimeout *= 30
	localengine.ShortTimeout *= 30
	localengine.GetTimeout *= 30
	mergeTimeout *= 30
	// Streams, forwarded requests and watches must end with their clients.
	goleak.VerifyTestMain(m)
}
