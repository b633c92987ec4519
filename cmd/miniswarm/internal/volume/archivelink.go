package volume

import (
	"context"
	"fmt"
	"net/url"
	"time"

	"github.com/docker/cli/cli/streams"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// This file has what "volume export" and "volume import" share. A link is the connection to the daemon that carries the
// tar archive and progress messages. A plan is the daemon's description of what it will do.

// openArchive begins an export or import, and prints its warnings. A dry run has no link.
func openArchive(
	ctx context.Context, dc CLI, route api.Route, name string, query url.Values, dryRun bool,
) (plan api.ArchivePlan, link *volumecopy.Link, err error) {
	if name == "" || name == "." || name == ".." { // they would change the path of the request
		return plan, nil, fmt.Errorf("%q is not a valid volume name; see 'miniswarm volume ls'", name)
	}
	if dryRun {
		query.Set("dry-run", "true")
		plan, err = daemonclient.Read[api.ArchivePlan](ctx, dc.Client(), route, query, name)
	} else {
		plan, link, err = daemonclient.OpenArchive(ctx, dc.Client(), route, query, name)
	}
	if err != nil {
		return plan, nil, err
	}
	plan.Node = screen.Plain(plan.Node)
	for _, warning := range plan.Warnings {
		fmt.Fprintln(dc.Err(), "Warning:", screen.Plain(warning))
	}
	return plan, link, nil
}

// statusLine shows one line that changes, on a terminal only.
type statusLine struct {
	out   *streams.Out
	shown time.Time
}

// show skips a text that comes soon after the last one.
func (s *statusLine) show(what string, done, total int64) {
	if time.Since(s.shown) < 100*time.Millisecond {
		return
	}
	text := what + ": " + humanize.Bytes(done)
	if total > 0 {
		text += fmt.Sprintf(" of %s (%d%%)", humanize.Bytes(total), min(100, done*100/total))
	}
	s.print(text)
}

func (s *statusLine) print(text string) {
	if !s.out.IsTerminal() {
		return
	}
	s.shown = time.Now()
	if _, width := s.out.GetTtySize(); width > 0 {
		text = screen.Cut(text, int(width)-1)
	}
	fmt.Fprint(s.out, "\r"+text+"\x1b[K")
}

func (s *statusLine) clear() {
	if !s.shown.IsZero() {
		fmt.Fprint(s.out, "\r\x1b[K")
	}
}
