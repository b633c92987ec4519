package ui

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/study/recording"
	"github.com/miniswarm/miniswarm/simulate"
)

const (
	maxLogLines = 50
	maxLogBytes = 4 << 20
	logsTimeout = 10 * time.Second
)

// Live is the connection to a manager of a real cluster.
type Live struct {
	Client client.APIClient
	// Open sends a GET request that Client has no method for.
	Open func(ctx context.Context, path string, header http.Header) (io.ReadCloser, error)
	// AllowChanges lets the page change nodes and services.
	AllowChanges bool
}

// follow adds the cluster's frames to src until ctx ends.
func (l *Live) follow(ctx context.Context, src *source) {
	for frame, err := range recording.Follow(ctx, l.Open) {
		if err == nil {
			src.observe(frame)
			continue
		}
		src.update(func() {
			src.status.Problem = "The map may be outdated. Trying to reach the leader again: " + plainText(err)
		})
	}
}

// dockerPrefix matches what Docker's API and client put before the cause of an error.
var dockerPrefix = regexp.MustCompile(`Error response from daemon: |rpc error: code = \w+ desc = |` +
	`error from daemon in stream: |Error grabbing logs: |` +
	`warning: incomplete log stream\. some logs could not be retrieved for the following reasons: `)

var plainWords = strings.NewReplacer(
	"update out of sequence", "another change came first, so this one was not made; try again",
	context.DeadlineExceeded.Error(), "no answer in time")

// plainText returns an error as the page shows it.
func plainText(err error) string {
	return strings.TrimSpace(plainWords.Replace(dockerPrefix.ReplaceAllString(err.Error(), "")))
}

// apply makes a change in the cluster. It edits specs as the leader has them, because those in frames are masked.
func (l *Live) apply(ctx context.Context, c *change) (err error) {
	switch {
	case c.editNode != nil:
		var n swarm.Node
		if n, _, err = l.Client.NodeInspectWithRaw(ctx, c.nodeID); err == nil {
			c.editNode(&n.Spec)
			err = l.Client.NodeUpdate(ctx, n.ID, n.Version, n.Spec)
		}
	case c.editService != nil:
		var s swarm.Service
		if s, _, err = l.Client.ServiceInspectWithRaw(ctx, c.serviceID, swarm.ServiceInspectOptions{}); err == nil {
			c.editService(&s.Spec)
			opts := swarm.ServiceUpdateOptions{QueryRegistry: c.kind == "update"}
			_, err = l.Client.ServiceUpdate(ctx, s.ID, s.Version, s.Spec, opts)
		}
	case c.create != nil:
		_, err = l.Client.ServiceCreate(ctx, *c.create, swarm.ServiceCreateOptions{QueryRegistry: true})
	case c.kind == "remove":
		err = l.Client.ServiceRemove(ctx, c.serviceID)
	default:
		return fmt.Errorf(`the cluster was not changed: this change (%s) can only be simulated; `+
			`choose "Do it in a sandbox"`, c.title)
	}
	if err != nil {
		return fmt.Errorf("the cluster did not confirm the change (%s): %w", c.title, err)
	}
	return nil
}

// logs returns the last lines that the tasks of a service wrote, each after the name of its task.
func (l *Live) logs(ctx context.Context, snap *cluster.Snapshot, serviceID string) (string, error) {
	s := snap.Service(serviceID)
	if s == nil {
		return "", errors.New("this service no longer exists")
	}
	ctx, cancel := context.WithTimeout(ctx, logsTimeout)
	defer cancel()
	path := api.ServiceLogs.Path(s.ID) + fmt.Sprintf("?stdout=1&stderr=1&details=1&tail=%d", maxLogLines)
	stream, err := l.Open(ctx, path, http.Header{})
	if err != nil {
		return "", fmt.Errorf("cannot read the logs of %s: %w", s.Spec.Name, err)
	}
	defer stream.Close()
	log := logLines{snap: snap}
	if _, err := stdcopy.StdCopy(&log, &log, io.LimitReader(stream, maxLogBytes)); err != nil {
		log.lines = append(log.lines, fmt.Sprintf("(Some lines are missing: %s)", plainText(err)))
	}
	return strings.Join(log.lines, "\n"), nil
}

var (
	taskDetail = regexp.MustCompile(`com\.docker\.swarm\.task\.id=([^,]+)`)
	colorCode  = regexp.MustCompile(`\x1b\[[0-9;]*m`)
)

// logLines collects the lines that the manager has merged, and names their tasks as the map does.
type logLines struct {
	snap  *cluster.Snapshot
	lines []string
}

// Write takes one frame: Docker's details, a space, and a line.
func (l *logLines) Write(frame []byte) (int, error) {
	details, line, _ := strings.Cut(string(frame), " ")
	if id := taskDetail.FindStringSubmatch(details); id != nil {
		name := id[1]
		if t := l.snap.Task(name); t != nil {
			name = simulate.TaskName(l.snap, t)
		}
		line = name + " | " + line
	}
	l.lines = append(l.lines, colorCode.ReplaceAllString(strings.TrimRight(line, "\r\n"), ""))
	return len(frame), nil
}
