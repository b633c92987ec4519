package converge

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/docker/cli/cli/command/formatter"
	"github.com/docker/cli/cli/streams"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/jsonmessage"

	"github.com/miniswarm/miniswarm/internal/base/screen"
)

// message is a line of progress in the format of Docker's display. A message replaces the previous one with the same
// ID.
type message struct {
	ID     string `json:"id,omitempty"`
	Status string `json:"status,omitempty"`
}

// progressPrinter shows progress: on a terminal with Docker's display, elsewhere one line for each important change.
type progressPrinter struct {
	quiet  bool
	frames io.WriteCloser    // input of Docker's display; nil if the output is not a terminal
	nodes  map[string]string // host names by node id

	mu      sync.Mutex        // guards the fields below
	write   io.Writer         // standard output
	errs    io.Writer         // standard error
	printed map[string]string // the last status by message id
}

// copy passes on the messages of Docker's progress until r ends.
func (p *progressPrinter) copy(r io.Reader) {
	dec := json.NewDecoder(r)
	for {
		var raw json.RawMessage
		if dec.Decode(&raw) != nil {
			return
		}
		var m message
		if json.Unmarshal(raw, &m) != nil || m.ID == "" && isInterruptNotice(m.Status) {
			continue
		}
		if p.frames == nil {
			// The row of a task has its state or a part of its error. A log gets the whole error, once, at the end.
			if !strings.Contains(m.ID, "/") && p.nodeName(m.ID) == m.ID {
				p.line(m)
			}
			continue
		}
		if name := p.nodeName(m.ID); name != m.ID {
			raw = bytes.Replace(raw, quoteJSON(m.ID), quoteJSON(name), 1)
		}
		p.mu.Lock()
		_, _ = p.frames.Write(append(bytes.TrimSpace(raw), '\n'))
		p.mu.Unlock()
	}
}

// isInterruptNotice reports whether Docker's progress sent a status because of Ctrl-C. The command prints its own
// notice, once for all services.
func isInterruptNotice(status string) bool {
	return status == "Operation continuing in background." || strings.HasPrefix(status, "Use `docker service ps ")
}

// nodeName returns the host name for a node id or its first 12 characters, and any other id as it is.
func (p *progressPrinter) nodeName(id string) string {
	if p.nodes[id] != "" {
		return p.nodes[id]
	}
	return id
}

func quoteJSON(s string) []byte {
	text, _ := json.Marshal(s) // a string can always be encoded
	return text
}

// uniqueHostnames returns host names by node id and by the first 12 characters of the id, which Docker's progress
// shows. Names that several nodes share are left out.
func uniqueHostnames(ctx context.Context, cl client.APIClient) map[string]string {
	nodes, err := cl.NodeList(ctx, swarm.NodeListOptions{})
	if err != nil {
		return nil // then ids are shown
	}
	count := make(map[string]int)
	for _, n := range nodes {
		count[n.Description.Hostname]++
	}
	names := make(map[string]string)
	for _, n := range nodes {
		if name := n.Description.Hostname; count[name] == 1 {
			names[n.ID], names[formatter.TruncateID(n.ID)] = name, name
		}
	}
	return names
}

// message shows a message of our own.
func (p *progressPrinter) message(m message) {
	if p.frames == nil {
		p.line(m)
		return
	}
	text, err := json.Marshal(m)
	if err != nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	_, _ = p.frames.Write(append(text, '\n'))
}

// notice prints a text that stays to standard error.
func (p *progressPrinter) notice(text string) { p.print(p.errs, text) }

// print prints a text that stays. On a terminal it goes through Docker's display, which would overwrite it otherwise.
func (p *progressPrinter) print(to io.Writer, text string) {
	if p.frames != nil {
		for line := range strings.Lines(text) {
			p.message(message{Status: strings.TrimSuffix(line, "\n")})
		}
	} else if text != "" {
		p.mu.Lock()
		defer p.mu.Unlock()
		fmt.Fprintln(to, text)
	}
}

// line prints a message if it is new: a count, a reason to wait, or the end.
func (p *progressPrinter) line(m message) {
	status := strings.TrimSpace(m.Status)
	if p.quiet || status == "" || isTaskState(status) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	text := status
	if m.ID == "verify" && strings.HasPrefix(status, "Waiting ") {
		text = "Waiting" // print the countdown once
	}
	if p.printed[m.ID] == text {
		return
	}
	p.printed[m.ID] = text
	if m.ID == "" {
		fmt.Fprintln(p.write, status)
		return
	}
	fmt.Fprintf(p.write, "%s: %s\n", m.ID, status)
}

// isTaskState reports whether a status is only the name of a task state.
func isTaskState(status string) bool {
	switch swarm.TaskState(status) {
	case swarm.TaskStateNew,
		swarm.TaskStateAllocated,
		swarm.TaskStatePending,
		swarm.TaskStateAssigned,
		swarm.TaskStateAccepted,
		swarm.TaskStatePreparing,
		swarm.TaskStateReady,
		swarm.TaskStateStarting,
		swarm.TaskStateRunning,
		swarm.TaskStateComplete,
		swarm.TaskStateShutdown:
		return true
	}
	return false
}

// DisplayProgress shows messages of progress in place on a terminal, until they end. The escape codes of the display
// reach the terminal, those in the messages do not.
func DisplayProgress(messages io.Reader, terminal *streams.Out) {
	escaped, w := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = jsonmessage.DisplayJSONMessagesToStream(escaped, terminal, nil)
		_ = escaped.Close()
	}()
	for dec, enc := json.NewDecoder(messages), json.NewEncoder(w); ; {
		var m jsonmessage.JSONMessage
		if dec.Decode(&m) != nil {
			break
		}
		m.ID, m.Status = screen.Escape(m.ID), screen.Escape(m.Status)
		if enc.Encode(m) != nil {
			break
		}
	}
	_ = w.Close()
	<-done
}
