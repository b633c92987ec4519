package main

import (
	"encoding/json"
	"net/http"

	"github.com/miniswarm/miniswarm/internal/api"
)

// The fake daemon's history has one release.

func (f *fakeDaemon) beginRelease(*http.Request) (any, error) {
	return api.Release{ID: "release", Number: 1}, nil
}

func (f *fakeDaemon) reportRelease(r *http.Request) (any, error) {
	var report api.ReleaseReport
	err := json.NewDecoder(r.Body).Decode(&report)
	f.notes = report.Notes
	return api.Release{}, err
}

func (f *fakeDaemon) stackHistory(*http.Request) (any, error) {
	return api.Stack{Releases: []api.Release{{Number: 1}}, Notes: f.notes}, nil
}
