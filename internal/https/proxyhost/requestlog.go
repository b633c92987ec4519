package proxyhost

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/internal/https/proxy"
	"github.com/miniswarm/miniswarm/internal/https/requestlog"
)

// keepLogs moves the logged requests from the proxies to the disk until ctx ends. It is apart from the rounds of Run,
// which must not wait for a disk.
func (h *Host) keepLogs(ctx context.Context) {
	h.logs.Prune(time.Now())
	prune := time.NewTicker(time.Hour)
	defer prune.Stop()
	var due <-chan time.Time
	for {
		if due == nil && h.wantsLog() {
			due = time.After(requestlog.Period)
		}
		select {
		case <-ctx.Done():
			return
		case now := <-prune.C:
			h.logs.Prune(now)
		case <-h.rulesChanged:
		case <-due:
			due = nil
			_ = h.collectLogs(ctx) // it logs a failure, and readers are told
		}
	}
}

func (h *Host) wantsLog() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.ContainsFunc(h.next.table.Rules, func(r proxy.Rules) bool { return r.Log })
}

// collectLogs returns when the requests so far are in the files. The error is that of the last attempt to write.
func (h *Host) collectLogs(ctx context.Context) error {
	h.collecting.Lock()
	defer h.collecting.Unlock()
	taken := make(chan struct{})
	h.change(func() { h.next.takeLogs, h.next.done = true, append(h.next.done, func() { close(taken) }) })
	select {
	case <-taken:
	case <-ctx.Done():
	}
	h.mu.Lock()
	batches := h.batches
	h.batches = nil
	h.mu.Unlock()
	for _, b := range batches {
		err := h.logs.Append(b)
		if err != nil && h.logErr == nil {
			h.cfg.Logger.Warn("cannot log a domain's requests", "err", err, "todo", "run 'miniswarm doctor' on this node")
		}
		h.logErr = err
	}
	if h.logErr != nil {
		return fmt.Errorf("cannot write the log: %w", h.logErr)
	}
	return nil
}

// ServeLog serves a [requestlog.Query] for the HTTP access log.
func (h *Host) ServeLog(w http.ResponseWriter, r *http.Request) { h.logs.Serve(w, r, h.collectLogs) }
