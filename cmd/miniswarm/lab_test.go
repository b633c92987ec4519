package main

import (
	"context"
	"errors"
	"fmt"
	"testing"
)

func TestLabUpNamesItsTimeoutOnce(t *testing.T) {
	expired := errors.New("timed out after 3s")
	err := errors.Join(fmt.Errorf("start vm1: %w", expired), expired, context.DeadlineExceeded)
	if got := timedOutOnce(expired, err).Error(); got != "timed out after 3s: start vm1" {
		t.Error(got)
	}
}
