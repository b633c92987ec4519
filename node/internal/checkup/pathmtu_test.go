package checkup

import (
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/internal/health/problems"
)

func TestOnlyASilentlyNarrowPathIsAFailure(t *testing.T) {
	smaller := ingress.NarrowPath{NodeID: "small", Device: "eth0", MTU: 1280, PeerAdapts: true}
	narrow := ingress.NarrowPath{NodeID: "far", Device: "eth0", MTU: 1400}
	if found := narrowPaths(nil, nil); len(found) != 0 {
		t.Errorf("without narrow paths: %+v", found)
	}
	if found := narrowPaths([]ingress.NarrowPath{smaller}, nil); len(found) != 1 || found[0].Level != problems.Ok {
		t.Errorf("with a smaller peer: %+v", found)
	}
	found := narrowPaths([]ingress.NarrowPath{smaller, narrow}, nil)
	if len(found) != 2 || found[0].Level != problems.Failure || !strings.Contains(found[0].Cure, "eth0 mtu 1400") {
		t.Errorf("with both: %+v", found)
	}
}
