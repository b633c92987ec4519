package eventstream

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/docker/docker/api/types/events"

	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/apiversion"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/localengine"
)

const (
	// pastDelay is how long past events of the cluster wait for earlier events of the engine, so that past events come
	// in order.
	pastDelay = 100 * time.Millisecond
	// engineEndTimeout is how long the stream waits at its end time for the last events of the engine.
	engineEndTimeout = 5 * time.Second
)

// Serve handles GET /events. It merges the events of the engine and of the cluster.
func (h *Hub) Serve(w http.ResponseWriter, r *http.Request) error {
	req, err := readEventRequest(r)
	if err != nil {
		return err
	}
	past, next, stop := h.subscribe()
	defer stop()
	if req.since.IsZero() {
		past = nil
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	var fromEngine io.ReadCloser
	var ids localengine.NetworkIDs
	if !req.swarmOnly() && !caller.IsKey(ctx) { // the engine's events reveal the commands of exec
		ids = h.engine.NetworkIDs(ctx)
		query := r.URL.Query()
		if args := req.args.Clone(); args.Contains("network") {
			ids.WidenFilter(args)
			query = localengine.WithFilters(query, args)
		}
		resp, err := h.engine.Open(ctx, http.MethodGet, apiversion.Path(r, "/events"), query, nil)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return localengine.DecodeResponse(resp, nil)
		}
		fromEngine = resp.Body
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusOK)
	rc := http.NewResponseController(w)
	_ = rc.Flush()
	if r.Method == http.MethodHead {
		return nil
	}
	m := &eventMerger{w: w, flush: rc.Flush, req: req}
	m.translate = func(line []byte) []byte { return h.engine.TranslateEvent(ctx, ids, line) }
	for _, ev := range past {
		if req.matches(ev) {
			m.past = append(m.past, ev)
		}
	}
	m.run(ctx, cancel, fromEngine, next)
	return nil
}

// eventMerger writes the events of two sources as one stream.
type eventMerger struct {
	w     io.Writer
	flush func() error
	req   eventRequest
	past  []events.Message // past events of the cluster that are not written yet
	// translate returns an event of the engine as clients see it; nil leaves it.
	translate func(line []byte) []byte
}

// run writes until the request ends, its end time is reached, or one of the sources ends. When a source ends early the
// stream ends too, so that the client notices that events are missing.
func (m *eventMerger) run(
	ctx context.Context, cancel context.CancelFunc, fromEngine io.Reader, fromSwarm <-chan events.Message,
) {
	var lines chan []byte // nil if the engine is not asked, or has ended
	var reader sync.WaitGroup
	if fromEngine != nil {
		lines = make(chan []byte)
		reader.Go(func() { readLines(ctx, fromEngine, lines) })
	}
	defer func() { cancel(); reader.Wait() }()
	var end <-chan time.Time
	if !m.req.until.IsZero() {
		left := time.Until(m.req.until)
		if left <= 0 { // all events are past, so their order does not depend on pastDelay
			m.finish(ctx, lines)
			return
		}
		t := time.NewTimer(left)
		defer t.Stop()
		end = t.C
	}
	pastTimer := time.NewTimer(pastDelay)
	defer pastTimer.Stop()
	for {
		var err error
		select {
		case <-ctx.Done():
			return
		case <-pastTimer.C:
			err = m.writePast(time.Now())
		case line, ok := <-lines:
			if !ok {
				lines = nil
				if end == nil {
					_ = m.writePast(time.Now())
					return
				}
				continue
			}
			err = m.writeLine(line)
		case ev, ok := <-fromSwarm:
			if !ok {
				return
			}
			if err = m.writePast(time.Now()); err == nil && m.req.matches(ev) {
				err = m.write(ev)
			}
		case <-end:
			m.finish(ctx, lines)
			return
		}
		if err != nil {
			return // the client is gone
		}
	}
}

// finish writes the last events before the end time. The engine ends its stream itself.
func (m *eventMerger) finish(ctx context.Context, lines <-chan []byte) {
	timeout := time.NewTimer(engineEndTimeout)
	defer timeout.Stop()
	for lines != nil {
		select {
		case <-ctx.Done():
			return
		case <-timeout.C:
			lines = nil
		case line, ok := <-lines:
			if !ok {
				lines = nil
			} else if m.writeLine(line) != nil {
				return
			}
		}
	}
	_ = m.writePast(time.Now())
}

// readLines sends the lines of r until r or ctx ends, and then closes the channel.
func readLines(ctx context.Context, r io.Reader, lines chan<- []byte) {
	defer close(lines)
	scan := bufio.NewScanner(r)
	scan.Buffer(nil, 1<<20)
	for scan.Scan() {
		select {
		case lines <- append([]byte(nil), scan.Bytes()...):
		case <-ctx.Done():
			return
		}
	}
}

// writeLine writes an event of the engine, after the earlier past events of the cluster.
func (m *eventMerger) writeLine(line []byte) error {
	var at struct {
		TimeNano int64 `json:"timeNano"`
	}
	if len(m.past) > 0 && json.Unmarshal(line, &at) == nil {
		if err := m.writePast(time.Unix(0, at.TimeNano)); err != nil {
			return err
		}
	}
	if m.translate != nil {
		line = m.translate(line)
	}
	if _, err := m.w.Write(append(line, '\n')); err != nil {
		return err
	}
	return m.flush()
}

// writePast writes the past events of the cluster up to a time.
func (m *eventMerger) writePast(until time.Time) error {
	for len(m.past) > 0 && m.past[0].TimeNano <= until.UnixNano() {
		ev := m.past[0]
		m.past = m.past[1:]
		if err := m.write(ev); err != nil {
			return err
		}
	}
	return nil
}

func (m *eventMerger) write(ev events.Message) error {
	enc := json.NewEncoder(m.w)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(ev); err != nil {
		return err
	}
	return m.flush()
}
