package volumehost

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"reflect"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/internal/volume/volumehistory"
)

// This file stores the history of the machine's volumes (package volumehistory). It is in the engine's data directory,
// because it must last as long as the volumes do, and the state directory does not.

const historyFile = "miniswarm-volumes.json"

// History returns the stored history, nil if that is not known yet. h may be nil.
func (h *Host) History() *protocol.VolumeHistory {
	if h == nil {
		return nil
	}
	return h.history.Load()
}

// LoadHistory reads the history unless that is done, and returns its path. That is "" if the daemon cannot see the
// engine's files. h may be nil.
func (h *Host) LoadHistory(ctx context.Context) (path string, err error) {
	if h == nil {
		return "", nil
	}
	d, err := findDisk(ctx, h.engine)
	if err != nil || d.unsupported != "" {
		return "", err
	}
	path = filepath.Join(filepath.Dir(d.volumes), historyFile)
	var stored protocol.VolumeHistory
	if err := safefile.ReadJSON(path, &stored); err != nil && !errors.Is(err, fs.ErrNotExist) {
		h.log.Warn("cannot read the history of volumes; starting a new one", "err", err,
			"todo", "if the cluster was recovered or this machine has joined again, check 'miniswarm volume ls'")
	}
	if h.history.CompareAndSwap(nil, &stored) {
		h.HistoryLoaded()
	}
	return path, nil
}

// StoreHistory stores the history that a leader has sent, while [Host.Run] runs. Nil changes nothing. h may be nil.
func (h *Host) StoreHistory(sent *protocol.VolumeHistory) {
	if h != nil && sent != nil {
		h.sentHistory.Store(sent)
		h.historyDue.Send()
	}
}

func (h *Host) storeHistoryForever(ctx context.Context) {
	path, err := h.LoadHistory(ctx)
	for err != nil && retry.Sleep(ctx, time.Second) {
		path, err = h.LoadHistory(ctx)
	}
	for again := (<-chan time.Time)(nil); path != ""; {
		select {
		case <-ctx.Done():
			return
		case <-h.historyDue:
		case <-again:
		}
		next := volumehistory.Merge(*h.history.Load(), *h.sentHistory.Load())
		if again == nil && reflect.DeepEqual(next, *h.history.Load()) {
			continue
		}
		h.history.Store(&next)
		if again = nil; safefile.WriteJSON(path, next) != nil { // as on a full disk, which has its own alert
			again = time.After(engineRetry)
		}
	}
}
