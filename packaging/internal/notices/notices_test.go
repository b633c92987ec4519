package notices

import (
	"strings"
	"testing"
)

func TestNoticesAreThoseOfLinkedModules(t *testing.T) {
	notices, err := Of("../../..", "./cmd/miniswarm", "linux", "amd64")
	if err != nil {
		t.Fatal(err)
	}
	for part, want := range map[string]bool{
		"==> go.etcd.io/raft/v3@":   true,
		"+incompatible/NOTICE <==":  true, // of Docker
		"==> golang.org/x/sys@":     true,
		"==> github.com/goreleaser": false,
		"==> github.com/miniswarm":  false,
	} {
		if strings.Contains(string(notices), part) != want {
			t.Errorf("the notices have %q: %v", part, !want)
		}
	}
}
