package image

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/docker/cli/cli/streams"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/screen"
	"github.com/miniswarm/miniswarm/internal/base/bytesize"
)

// statusLine is a line of a terminal that each text replaces. Without a terminal it shows nothing.
type statusLine struct {
	mu    sync.Mutex   // an upload that has failed may still report
	out   *streams.Out // nil after clear
	shown time.Time
}

func (p Pusher) statusLine() *statusLine {
	if out := p.CLI.Terminal(); !p.Quiet && out.IsTerminal() {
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
	return fmt.Sprintf("[%-*s] %s/%s", width, full, bytesize.Text(done), bytesize.Text(total))
}
