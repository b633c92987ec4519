package imagebuild

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/docker/cli/cli/streams"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/image/imagepush"
)

// Env is a command's connection to a manager, and its output.
type Env interface {
	Client() client.APIClient
	// Host is the manager's address, as in --host.
	Host() string
	Out() *streams.Out
	Err() *streams.Out
	// Terminal is standard output for a display of progress. Out would spell out its escape codes.
	Terminal() *streams.Out
}

// Pusher builds and pushes images, and shows how far it is.
type Pusher struct {
	Env Env
	// Stored are the images that the cluster already has.
	Stored []api.Image
	// Quiet leaves only notes.
	Quiet bool
	// ForDeployment is as in [api.CommitRequest].
	ForDeployment bool
	// Owner is what [Owner] returns. Only builds need it.
	Owner string

	// These are of the builds since the last Release.
	ownTags []string
	builds  []finishedBuild

	hasOldBuilder bool
}

// Push sends images of the user's Docker, one for each platform, to the cluster as one image with these names.
func (p Pusher) Push(ctx context.Context, images, names []string) (api.CommitResponse, error) {
	what, line := strings.Join(names, ", "), p.statusLine()
	to := daemonclient.NewPush(p.Env.Client())
	if to.ForDeployment = p.ForDeployment; !p.ForDeployment { // no registry has what was just built
		to.RegistryDigests = imagepush.Docker{}.RegistryDigests(ctx, images[0])
	}
	to.Compress = strings.HasPrefix(p.Env.Host(), "ssh://")
	pushed, err := imagepush.Push(ctx, imagepush.Docker{}, to, imagepush.Request{
		Images: images, Names: names, Kept: p.Stored,
		Reading: func(done, _ int64) { line.show("Reading %s: %s", names[0], humanize.Bytes(done)) },
		Sending: func(done, total int64) { line.show("Pushing %s %s", names[0], bar(done, total)) },
	})
	line.clear()
	if err != nil {
		return api.CommitResponse{}, fmt.Errorf("cannot push image %s: %w", what, err)
	}
	if id := ShortID(pushed.Image.ID); !p.Quiet && pushed.Sent == 0 {
		fmt.Fprintf(p.Env.Out(), "The cluster already has %s (%s)\n", what, id)
	} else if !p.Quiet {
		fmt.Fprintf(p.Env.Out(), "Pushed %s (%s): %s of %s were new\n", what, id,
			humanize.Bytes(pushed.Sent), humanize.Bytes(pushed.Image.Size))
	}
	for _, note := range pushed.Notes {
		fmt.Fprintln(p.Env.Err(), note)
	}
	return pushed.CommitResponse, nil
}

// PushFiles sends an archive of project files to the cluster.
func (p Pusher) PushFiles(ctx context.Context, archive imagepush.Archive, name string) error {
	line, to := p.statusLine(), daemonclient.NewPush(p.Env.Client())
	defer line.clear()
	_, err := archive.Push(ctx, to, func(done, total int64) { line.show("Uploading %s %s", name, bar(done, total)) })
	return err
}

// statusLine is a line of a terminal that each text replaces. Without a terminal it shows nothing.
type statusLine struct {
	mu    sync.Mutex   // an upload that has failed may still report
	out   *streams.Out // nil after clear
	shown time.Time
}

func (p Pusher) statusLine() *statusLine {
	if out := p.Env.Terminal(); !p.Quiet && out.IsTerminal() {
		return &statusLine{out: out}
	}
	return &statusLine{}
}

// show skips a text that comes soon after the last one.
func (s *statusLine) show(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.out == nil || time.Since(s.shown) < 50*time.Millisecond {
		return
	}
	_, width := s.out.GetTtySize()
	if width == 0 {
		width = 80
	}
	s.shown = time.Now()
	fmt.Fprint(s.out, "\r"+screen.Cut(fmt.Sprintf(format, args...), int(width)-1)+"\x1b[K")
}

// clear removes the line for good.
func (s *statusLine) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.out != nil && !s.shown.IsZero() {
		fmt.Fprint(s.out, "\r\x1b[K")
	}
	s.out = nil
}

func bar(done, total int64) string {
	const width = 20
	full := strings.Repeat("=", int(min(done, total)*width/max(total, 1)))
	return fmt.Sprintf("[%-*s] %s/%s", width, full, humanize.Bytes(done), humanize.Bytes(total))
}
