package volumehost

import (
	"maps"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// ends caches this node's endpoints of transfers. An endpoint remembers which files it has read, so keeping it between
// the requests of a move shortens the last pass, during which the service is down.
type ends struct {
	mu  sync.Mutex
	all map[endKey]*end // guarded by mu
}

type endKey struct{ volume, id string }

// end is one endpoint of a transfer: its source or its target.
type end struct {
	source *treecopy.Source
	target *treecopy.Target
	idle   time.Time // zero during a conversation; guarded by ends.mu
}

func (e *end) close() {
	if e.source != nil {
		_ = e.source.Close() // only temporary files
	}
	if e.target != nil {
		_ = e.target.Close()
	}
}

// use returns the end of a transfer, which is empty at first. The caller has the transfer's claim, and calls done.
func (es *ends) use(volume, id string, fill func(*end)) (e *end, done func(keep bool)) {
	es.mu.Lock()
	defer es.mu.Unlock()
	key := endKey{volume, id}
	if es.all == nil {
		es.all = map[endKey]*end{}
	}
	if e = es.all[key]; e == nil {
		e = &end{}
		es.all[key] = e
	}
	e.idle = time.Time{}
	fill(e)
	return e, func(keep bool) {
		es.mu.Lock()
		e.idle = time.Now()
		es.mu.Unlock()
		if !keep {
			es.forget(func(k endKey, _ *end) bool { return k == key })
		}
	}
}

// source returns the source of another conversation, or nil.
func (es *ends) source(volume, id string) *treecopy.Source {
	es.mu.Lock()
	defer es.mu.Unlock()
	if e := es.all[endKey{volume, id}]; e != nil {
		return e.source
	}
	return nil
}

// forgetVolume closes the idle ends of a volume, except that of one transfer.
func (es *ends) forgetVolume(volume, except string) {
	es.forget(func(k endKey, _ *end) bool { return k.volume == volume && k.id != except })
}

// forget closes the idle ends that match, and returns how many others there are.
func (es *ends) forget(match func(endKey, *end) bool) (left int) {
	var gone []*end
	es.mu.Lock()
	maps.DeleteFunc(es.all, func(k endKey, e *end) bool {
		if e.idle.IsZero() || !match(k, e) {
			return false
		}
		gone = append(gone, e)
		return true
	})
	left = len(es.all)
	es.mu.Unlock()
	for _, e := range gone {
		e.close()
	}
	return left
}
