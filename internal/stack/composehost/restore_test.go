package composehost

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/api"
)

func TestImageWarningTellsAMovedTagFromAnotherImage(t *testing.T) {
	c := api.ComposeContainer{Image: "postgres", Mounts: []api.ComposeMount{{Source: "blog_rows"}}}
	for other, want := range map[string]string{
		"postgres:latest": "with another version of the image", "postgres:18": "with another image (postgres:18)",
	} {
		was := recordedContainer{OtherImage: other}
		if got := fmt.Sprint(was.imageWarnings(c)); !strings.Contains(got, want) {
			t.Errorf("got %s, want %q", got, want)
		}
	}
}
