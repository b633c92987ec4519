package ingress

import (
	"flag"
	"os"
	"testing"
)

// Most tests of this package wait for the kernel and not for a CPU. So more of them run in parallel than there
// are CPUs.
func TestMain(m *testing.M) {
	flag.Parse()
	if f := flag.Lookup("test.parallel"); f.Value.String() == f.DefValue {
		if err := f.Value.Set("8"); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}
