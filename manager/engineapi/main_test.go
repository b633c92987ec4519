package engineapi

import (
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	// A fake engine on a busy machine must not be taken for one that hangs. Tests of these limits use virtual time.
	pingTimeout, engineTimeout, mergeTimeout = 30*pingTimeout, 30*engineTimeout, 30*mergeTimeout
	// Streams, forwarded requests and watches must end with their clients.
	goleak.VerifyTestMain(m)
}
