package stack

import (
	"testing"

	"github.com/miniswarm/miniswarm/internal/api"
)

func TestDigestsHideNoOtherChanges(t *testing.T) {
	row := releaseRow{cuts: true, r: api.Release{Changes: []string{
		"init: image memo_init:latest@7ccf164a64e2", "web: image memo_web:latest@7ccf164a64e2, secret key, mount /html",
	}}}
	if got, want := row.Changes(), "init: image; web: image, secret key, mount /html"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
