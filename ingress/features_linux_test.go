package ingress

import (
	"os"
	"testing"

	"github.com/miniswarm/miniswarm/internal/testkit/need"
)

// The other tests of this package need all features too.
func TestThisKernelHasAllFeatures(t *testing.T) {
	need.Root(t)
	before, err := os.Readlink("/proc/thread-self/ns/net")
	if err != nil {
		t.Fatal(err)
	}
	all := Features()
	if len(all) < 4 {
		t.Errorf("only %v", all)
	}
	for _, f := range all {
		if f.Err != nil {
			t.Errorf("%s: %v", f.Name, f.Err)
		}
	}
	if after, err := os.Readlink("/proc/thread-self/ns/net"); err != nil || after != before {
		t.Errorf("in namespace %s, was %s (%v)", after, before, err)
	}
}
