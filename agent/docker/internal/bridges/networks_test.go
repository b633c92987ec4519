package bridges

import (
	"errors"
	"strings"
	"testing"
)

func TestOverlappingPoolHasAdvice(t *testing.T) {
	refusal := errors.New("invalid pool request: Pool overlaps with other one on this address space")
	if err := createNetworkError("back", refusal); !errors.Is(err, refusal) ||
		!strings.Contains(err.Error(), "another --subnet") {
		t.Error(err)
	}
}
