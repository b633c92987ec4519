package imagebuild

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/image/imagepush"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// This file builds images with the user's Docker, for "stack deploy". The "old builder" is Docker's legacy builder,
// which predates BuildKit. A mark is an extra tag by which a later deployment recognizes an outdated build and removes
// it (formerbuilds.go).

const (
	// usageStatus is the exit status of the docker command for a flag that it does not know.
	usageStatus  = 125
	releaseLimit = 10 * time.Second
)

// Build runs the user's "docker build" for one platform, and returns the id of the image.
//
// The tags cannot tell which image was built: another build may take them, and a builder that keeps its result leaves
// them with an older image. --iidfile may name a digest by which the containerd store finds nothing. So the image has a
// tag of its own until [Pusher.Release].
func (p *Pusher) Build(ctx context.Context, b compose.Build, platform string, tags []string) (string, error) {
	own := ownRepository + strings.ToLower(rand.Text())
	p.ownTags = append(p.ownTags, own)
	args := []string{"build", "--platform=" + platform}
	for _, tag := range append(slices.Clip(tags), own) {
		args = append(args, "--tag="+tag)
	}
	args = append(args, "--force-rm") // the old builder would leave the container of a step that fails
	built, log := finishedBuild{tags: tags, listed: listedTags(b), before: listTags(ctx)}, &buildLog{}
	// Only buildx's default builder puts its result into the engine unasked. The old builder does, and has no --load.
	status, err := p.runBuild(ctx, b, platform, append(slices.Clip(args), "--load"), log)
	if status == usageStatus {
		_, err = p.runBuild(ctx, b, platform, args, log)
	}
	built.stages, p.hasOldBuilder = log.stages, p.hasOldBuilder || log.last != nil
	defer func() { p.builds = append(p.builds, built) }()
	if err != nil {
		built.stages = append(built.stages, log.last...)
		return "", err
	}
	id, err := imagepush.Docker{}.ID(ctx, own)
	if err != nil {
		return "", fmt.Errorf("the build succeeded, but the image is not in the local Docker Engine (%w); choose "+
			"another builder, as with BUILDX_BUILDER=default", err)
	}
	built.id = id
	return id, nil
}

// listedTags returns the tags of the key build.tags.
func listedTags(b compose.Build) (tags []string) {
	for _, flag := range b.Flags {
		if tag, ok := strings.CutPrefix(flag, "--tag="); ok {
			tag, _ = Tagged(tag) // Docker reports an invalid one
			tags = append(tags, tag)
		}
	}
	return tags
}

// Release marks the builds as made for these names of the cluster, and removes the tags that Build has added for
// itself, also after an interruption.
func (p *Pusher) Release(ctx context.Context, names []string, pushed api.Image) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseLimit)
	defer cancel()
	for _, b := range p.builds {
		for mark, id := range b.marks(p.Owner, names, pushed) {
			_, _ = runDocker(ctx, "image", "tag", id, mark) // without a mark the image stays
		}
	}
	if len(p.ownTags) > 0 { // a build that has failed has no tag, and a tag that stays does no harm
		_, _ = runDocker(ctx, append([]string{"image", "rm", "--no-prune"}, p.ownTags...)...)
	}
	p.ownTags, p.builds = nil, nil
}

func runDocker(ctx context.Context, args ...string) ([]byte, error) {
	cmd, err := imagepush.Docker{}.Command(ctx, args...)
	if err != nil {
		return nil, err
	}
	return cmd.Output()
}

// runBuild also returns docker's exit status. A terminal shows the newest line; the error has the last ones.
func (p Pusher) runBuild(ctx context.Context, b compose.Build, platform string, args []string, log *buildLog) (
	int, error,
) {
	cmd, err := imagepush.Docker{}.Command(ctx, slices.Concat(args, b.Flags, []string{"--", b.Context})...)
	if err != nil {
		return 0, err
	}
	*log = buildLog{line: p.statusLine()}
	defer log.line.clear()
	// An attestation has the time of the build, so the id of an unchanged image would change.
	cmd.Env = slices.Concat(os.Environ(), b.Env, []string{"BUILDX_NO_DEFAULT_ATTESTATIONS=1"})
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(b.Stdin), log, log
	if err := cmd.Run(); ctx.Err() != nil {
		return 0, ctx.Err()
	} else if err != nil {
		// Wrapped, docker's exit code would become this command's.
		return cmd.ProcessState.ExitCode(),
			fmt.Errorf("docker build failed for %s (%v):\n%s", platform, err, imagepush.OwnDocker(log.String()))
	}
	return 0, nil
}

// buildLog keeps the end of a build's output.
type buildLog struct {
	line *statusLine
	tail []byte

	// The old builder leaves an untagged image for each stage but the last, and only its output has the ids.
	stages, last []string // last has the newest image of the present stage, if it has made one
	inFrom       bool
}

var stepOrImage = regexp.MustCompile(`(?m)^(?:Step \d+/\d+ : (\w+).*| ---> ([0-9a-f]{12}))\n`)

func (l *buildLog) Write(p []byte) (int, error) {
	const keep = 64 << 10
	unread := bytes.LastIndexByte(l.tail, '\n') + 1
	l.tail = append(l.tail, p...)
	for _, m := range stepOrImage.FindAllStringSubmatch(string(l.tail[unread:]), -1) {
		if m[1] != "" {
			l.inFrom = strings.EqualFold(m[1], "FROM")
		}
		if l.inFrom {
			l.stages, l.last = append(l.stages, l.last...), nil
		} else if m[2] != "" {
			l.last = m[2:]
		}
	}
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
		text += "\nThis build needs BuildKit: install the Docker buildx plugin, and unset DOCKER_BUILDKIT."
	}
	return text
}
