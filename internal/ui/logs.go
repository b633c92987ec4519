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

	"github.com/docker/docker/pkg/stdcopy"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

// This file serves the web UI's log viewer. It reads a live cluster's logs through Docker's API, and searches them.

const (
	// maxLogLines is how many lines the page shows, and searchedLines how many a search reads.
	maxLogLines, searchedLines = 100, 5000
	maxLineBytes               = 2000
	maxLogBytes                = 32 << 20
	logsTimeout                = 10 * time.Second
)

// logs are the last lines of a service or a task, or those that contain a text.
type logs struct {
	Lines []string `json:"lines"`
	// Read counts the lines that were searched, and Found those that contain the text.
	Read  int `json:"read"`
	Found int `json:"found"`
	// Problem says why lines are missing.
	Problem string `json:"problem"`
}

// logs returns the last lines that contain a text, in any letter case. Those of a service begin with their task's name.
func (l *Live) logs(ctx context.Context, snap *cluster.Snapshot, about selection, search string) (logs, error) {
	route, tail := api.ServiceLogs, maxLogLines
	log := logLines{logs: logs{Lines: []string{}}, snap: snap, search: strings.ToLower(search), named: true}
	switch {
	case about.Kind == "task" && snap.Task(about.ID) != nil:
		route, log.named = api.TaskLogs, false
	case snap.Service(about.ID) == nil:
		return logs{}, errors.New("there are no logs: this service or task no longer exists")
	}
	since := 0
	if search != "" {
		tail, since = searchedLines, 1 // with a time, nodes add the logs of removed tasks
	}
	ctx, cancel := context.WithTimeout(ctx, logsTimeout)
	defer cancel()
	path := route.Path(about.ID) + fmt.Sprintf("?stdout=1&stderr=1&details=1&since=%d&tail=%d", since, tail)
	stream, err := l.Open(ctx, path, http.Header{})
	if err != nil {
		return logs{}, fmt.Errorf("cannot read the logs: %w", err)
	}
	defer stream.Close()
	limited := &io.LimitedReader{R: stream, N: maxLogBytes}
	if _, err := stdcopy.StdCopy(&log, &log, limited); err != nil {
		log.Problem = "Some lines are missing: " + nodeID.ReplaceAllStringFunc(plainText(err),
			func(id string) string { return simulate.NodeName(snap, id) })
	} else if limited.N == 0 {
		log.Problem = "The latest lines are missing, because the lines are too long; use 'miniswarm service logs'."
	}
	return log.logs, nil
}

var (
	taskDetail  = regexp.MustCompile(`com\.docker\.swarm\.task\.id=([^,]+)`)
	nameDetails = regexp.MustCompile(`miniswarm\.service\.name=([^,]+),miniswarm\.task\.slot=(\w+)`)
	nodeID      = regexp.MustCompile(`\b[0-9a-z]{25}\b`)
	colorCode   = regexp.MustCompile(`\x1b\[[0-9;]*m`)
)

// logLines collects the lines that the manager has merged, and names their tasks as the map does.
type logLines struct {
	logs
	snap   *cluster.Snapshot
	search string // in lower case
	named  bool
}

// Write takes one frame of Docker's log stream: Docker's details, a space, and a line.
func (l *logLines) Write(frame []byte) (int, error) {
	details, line, _ := strings.Cut(string(frame), " ")
	line = colorCode.ReplaceAllString(strings.TrimRight(line, "\r\n"), "")
	if id := taskDetail.FindStringSubmatch(details); id != nil && l.named {
		name := id[1]
		if t := l.snap.Task(name); t != nil {
			name = simulate.TaskName(l.snap, t)
		} else if m := nameDetails.FindStringSubmatch(details); m != nil {
			name = fmt.Sprintf("%s.%s.%.12s", m[1], m[2], name) // the id tells removed tasks apart
		}
		line = name + " | " + line
	}
	if l.Read++; !strings.Contains(strings.ToLower(line), l.search) {
		return len(frame), nil
	}
	if len(line) > maxLineBytes {
		line = strings.ToValidUTF8(line[:maxLineBytes], "") + "…"
	}
	l.Found++
	l.Lines = append(l.Lines[max(0, len(l.Lines)+1-maxLogLines):], line)
	return len(frame), nil
}
