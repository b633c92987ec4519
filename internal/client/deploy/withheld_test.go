package deploy

import (
	"testing"

	"github.com/miniswarm/miniswarm/internal/api"
)

// A task may rewrite a file as it stops, after the deployment has checked the edit.
func TestFileWithheldDuringTheRolloutIsNamed(t *testing.T) {
	e := edits{directories: map[string]string{"app": "./app", "old": "./old"}, edited: []string{"app"}}
	e.add([]api.NodeSources{{Volumes: []string{"app", "old"}, Edits: map[string]api.EditCheck{
		"app": {Withheld: []string{"settings.json"}},
		"old": {Withheld: []string{"of-an-earlier-release"}},
	}}})
	if got, want := e.sentence(), "Edits NOT deployed: ./app (settings.json)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
