package ui

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/miniswarm/miniswarm/internal/study/recording"
)

// A recording is a file with the history of a cluster, one frame for each step. The web UI replays it as a source, a
// timeline that the user can step through.

// AddRecording reads a file of "miniswarm record" and makes it the source that the page opens. It replaces an earlier
// recording. A file that breaks off is shown as far as it goes.
func (s *Server) AddRecording(ctx context.Context, name string, r io.Reader) error {
	src := newSource(sourceInfo{ID: kindRecording, Kind: kindRecording, Title: "Recording: " + name})
	var damage error
	for frame, err := range recording.ReadAtMost(r, maxRecordingBytes) {
		if damage = errors.Join(err, ctx.Err()); damage != nil {
			break
		}
		src.observe(frame)
	}
	switch {
	case len(src.steps) == 0 || ctx.Err() != nil:
		return fmt.Errorf("%s: %w", name, damage)
	case damage != nil:
		src.status.Problem = fmt.Sprintf("The timeline ends early: %v.", damage)
	case src.status.First > 0:
		src.status.Problem = fmt.Sprintf("The web UI keeps %d steps, so the first %d of this recording are left out.",
			maxSteps, src.status.First)
	}
	s.put(src)
	return nil
}
