package fullbackup

import (
	"context"
	"errors"
	"io"
	"testing"
)

func TestAnInterruptEndsTheReadingOfAStalledInput(t *testing.T) {
	stalled, w := io.Pipe()
	defer w.Close()
	ctx, cancel := context.WithCancel(t.Context())
	in := Until(ctx, stalled)
	defer in.Close()
	cancel()
	if _, err := io.ReadAll(in); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
