package fullbackup

import (
	"context"
	"errors"
	"io"
	"testing"
)

func TestAnInterruptEndsTheReadingOfASilentInput(t *testing.T) {
	silent, w := io.Pipe()
	defer w.Close()
	ctx, cancel := context.WithCancel(t.Context())
	in := Until(ctx, silent)
	defer in.Close()
	cancel()
	if _, err := io.ReadAll(in); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
