package fullbackup

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
)

func TestAnUnreachableNodeIsAwaitedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRun(nil, Options{})
		for _, waits := range []bool{true, false} {
			requests := 0
			err := r.whenReachable(t.Context(), "a", func() error { requests++; return io.ErrClosedPipe })
			if err == nil || (requests > 1) != waits {
				t.Errorf("%d requests, %v", requests, err)
			}
		}
	})
}

func TestADownloadResumes(t *testing.T) {
	for _, start := range []string{"", "con"} {
		got, err := io.ReadAll(&resumingReader{
			body: io.NopCloser(io.MultiReader(strings.NewReader(start), iotest.ErrReader(io.ErrUnexpectedEOF))),
			open: func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader("content")), nil },
		})
		if err != nil || string(got) != "content" {
			t.Errorf("after %q: %q, %v", start, got, err)
		}
	}
}
