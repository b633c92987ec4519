package main

import (
	"encoding/json"
	"net/http"

	"github.com/miniswarm/miniswarm/internal/api"
)

// fakeHistory has one release, and the notes of its last report. A nil fakeHistory records nothing.
type fakeHistory struct{ notes []string }

func (f *fakeDaemon) beginRelease(*http.Request) (any, error) {
	if f.history == nil {
		return api.Release{}, nil
	}
	return api.Release{ID: "release", Number: 1}, nil
}

func (f *fakeDaemon) reportRelease(r *http.Request) (any, error) {
	var report api.ReleaseReport
	err := json.NewDecoder(r.Body).Decode(&report)
	f.history.notes = report.Notes
	return api.Release{}, err
}

func (f *fakeDaemon) stackHistory(*http.Request) (any, error) {
	if f.history == nil {
		return nil, refusal{http.StatusNotFound, "page not found"}
	}
	return api.Stack{Releases: []api.Release{{Number: 1}}, Notes: f.history.notes}, nil
}
