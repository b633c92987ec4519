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
		if err == nil {
			src.observe(frame)
			continue
		}
		src.update(func() {
			src.status.Problem = "The map may be outdated. Reconnecting to the leader: " + plainText(err)
		})
	}
}

// dockerPrefix matches what Docker's API and client put before the cause of an error.
var dockerPrefix = regexp.MustCompile(`Error response from daemon: |rpc error: code = \w+ desc = |` +
	`error from daemon in stream: |Error grabbing logs: |` +
	`warning: incomplete log stream\. some logs could not be retrieved for the following reasons: `)

var plainWords = strings.NewReplacer(
	"update out of sequence", "not applied because of a concurrent change; try again",
	context.DeadlineExceeded.Error(), "the request timed out")

// plainText returns an error as the page shows it.
func plainText(err error) string {
	return strings.TrimSpace(plainWords.Replace(dockerPrefix.ReplaceAllString(err.Error(), "")))
}
