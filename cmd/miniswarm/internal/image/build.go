package image

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/screen"
	"github.com/miniswarm/miniswarm/internal/image/imagepush"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// Build runs the user's "docker build" for one platform. A terminal shows its newest line; its error has the last ones.
func (p Pusher) Build(ctx context.Context, b compose.Build, platform string, tags []string) error {
	args := []string{"build", "--platform=" + platform}
	for _, tag := range tags {
		args = append(args, "--tag="+tag)
	}
	cmd, err := imagepush.Docker{}.Command(ctx, slices.Concat(args, b.Flags, []string{"--", b.Context})...)
	if err != nil {
		return err
	}
	log := &buildLog{line: p.statusLine()}
	defer log.line.clear()
	// An attestation has the time of the build, so the id of an unchanged image would change.
	cmd.Env = slices.Concat(os.Environ(), b.Env, []string{"BUILDX_NO_DEFAULT_ATTESTATIONS=1"})
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(b.Stdin), log, log
	if err := cmd.Run(); ctx.Err() != nil {
		return ctx.Err()
	} else if err != nil {
		// Wrapped, docker's exit code would become this command's.
		return fmt.Errorf("docker build has failed for %s (%v):\n%s", platform, err, imagepush.OwnDocker(log.String()))
	}
	return nil
}

// buildLog keeps the end of a build's output.
type buildLog struct {
	line *statusLine
	tail []byte
}

func (l *buildLog) Write(p []byte) (int, error) {
	const keep = 64 << 10
	l.tail = append(l.tail, p...)
	l.tail = l.tail[max(0, len(l.tail)-keep):]
	text := bytes.TrimSpace(l.tail)
	l.line.show("  %s", screen.WithoutControls(string(text[bytes.LastIndexAny(text, "\r\n")+1:])))
	return len(p), nil
}

// String returns the last lines, indented.
func (l *buildLog) String() string {
	const keep = 60
	var lines []string
	for line := range strings.FieldsFuncSeq(string(l.tail), func(r rune) bool { return r == '\n' || r == '\r' }) {
		if line = screen.WithoutControls(line); strings.TrimSpace(line) != "" {
			lines = append(lines, "    "+line)
		}
	}
	text := strings.Join(lines[max(0, len(lines)-keep):], "\n")
	if bytes.Contains(l.tail, []byte("unknown flag: --")) { // the old builder has few flags
		text += "\nThis build needs BuildKit: install Docker's plugin buildx, and unset DOCKER_BUILDKIT."
	}
	return text
}
