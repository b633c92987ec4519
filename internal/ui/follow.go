package ui

import (
	"context"
	"regexp"
	"strings"

	"github.com/miniswarm/miniswarm/internal/study/recording"
)

// follow streams a live cluster's changes from its leader into src, the timeline that the web UI shows, until ctx ends.
// Each frame is one step: the changes, the decisions behind them and the resulting state.
func (l *Live) follow(ctx context.Context, src *source) {
	for frame, err := range recording.Follow(ctx, l.Open) {
		problem := ""
		if err != nil {
			problem = "The map may be outdated. Reconnecting to the leader: " + plainText(err)
		}
		if problem != src.problem() {
			src.update(func() { src.status.Problem = problem })
		}
		if frame.Snapshot != nil {
			src.observe(frame)
		}
	}
}

func (s *source) problem() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status.Problem
}

// dockerPrefix matches what Docker's API and client put before the cause of an error.
var dockerPrefix = regexp.MustCompile(`Error response from daemon: |rpc error: code = \w+ desc = |` +
	`error from daemon in stream: |Error grabbing logs: |` +
	`warning: incomplete log stream\. some logs could not be retrieved for the following reasons: `)

var plainWords = strings.NewReplacer(
	"update out of sequence", "not applied because of a concurrent change; try again",
	"the Docker daemon at", "miniswarm at", "Is the docker daemon running?", "Is its daemon running?",
	context.DeadlineExceeded.Error(), "the request timed out")

// plainText returns an error as the page shows it.
func plainText(err error) string {
	return strings.TrimSpace(plainWords.Replace(dockerPrefix.ReplaceAllString(err.Error(), "")))
}
