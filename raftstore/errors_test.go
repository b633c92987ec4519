package raftstore

import (
	"context"
	"errors"
	"testing"
)

func TestATimeoutIsSaidInPlainWords(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	if err := causeOf(ctx); !errors.Is(err, context.DeadlineExceeded) || err.Error() != "timed out" {
		t.Errorf("the cause is %v, want a deadline that reads as a timeout", err)
	}
}
