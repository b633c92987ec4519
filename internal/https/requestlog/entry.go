// Package requestlog is the HTTP access log of domains, which "miniswarm domain logs" shows.
//
// The proxy opens no file and waits for no disk: it adds each request to a bounded [Buffer]. Its daemon takes that a
// few times a second, and appends it to the [Files] of the service. The leader asks each node for a stream
// ([Files.Serve]), and joins them in the order of time ([Merge]). All of these have lines of JSON, each an [Entry].
package requestlog

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

const (
	// maxBuffered is what a proxy keeps for one service, in bytes: about 20,000 requests.
	maxBuffered = 4 << 20
	// maxText bounds what a visitor can write into one field.
	maxText = 2048
)

// Entry is a request, a notice, or only a time: the mark that no earlier entry will follow.
type Entry struct {
	// Time is when the response ended.
	Time   time.Time
	Client string `json:",omitempty"`
	// User has logged in with the right password.
	User                 string `json:",omitempty"`
	Method, Host, Target string `json:",omitempty"`
	// Status is 499 if the client left before the response.
	Status  int     `json:",omitempty"`
	Seconds float64 `json:",omitempty"`
	// Replica is empty if the proxy itself responded. Nodes write the id of a task; the leader adds names.
	Replica string `json:",omitempty"`
	Node    string `json:",omitempty"`
	// Version is that of the replica. The leader adds it if the service runs several when the log is read.
	Version cluster.VersionName `json:",omitzero"`
	// Notice says that requests are missing, and why.
	Notice string `json:",omitempty"`
}

func (e *Entry) isMark() bool { return e.Status == 0 && e.Notice == "" }

// secretValue finds the parameters of a query that look like credentials.
var secretValue = regexp.MustCompile(`(?i)((?:pass|pwd|secret|token|key|auth|signature)[^=&]*=)[^&]+`)

// Buffer has the entries that the daemon has not taken yet. The zero value is ready, and safe for concurrent use.
type Buffer struct {
	mu       sync.Mutex
	services map[string]*pending // by id; guarded by mu
}

type pending struct {
	lines   bytes.Buffer
	dropped int
}

func (p *pending) add(e *Entry) {
	e.Time = time.Now().UTC() // under the lock, so that the lines are in order
	out := json.NewEncoder(&p.lines)
	out.SetEscapeHTML(false)
	_ = out.Encode(e) // it has only strings and finite numbers
}

// Add adds a request without the secrets in its query. If the buffer is full, it only counts the request.
func (b *Buffer) Add(serviceID string, e Entry) {
	e.Method, e.Target = e.Method[:min(len(e.Method), maxText)], e.Target[:min(len(e.Target), maxText)]
	if path, query, has := strings.Cut(e.Target, "?"); has {
		e.Target = path + "?" + secretValue.ReplaceAllString(query, "${1}***")
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.services == nil {
		b.services = map[string]*pending{}
	}
	p := b.services[serviceID]
	if p == nil {
		p = &pending{}
		b.services[serviceID] = p
	}
	if p.lines.Len() < maxBuffered {
		p.add(&e)
	} else {
		p.dropped++
	}
}

// Batch has whole lines for one service.
type Batch struct {
	ServiceID string
	Lines     []byte
}

// Take empties the buffer.
func (b *Buffer) Take() (batches []Batch) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, p := range b.services {
		if p.dropped > 0 {
			p.add(&Entry{Notice: fmt.Sprintf("%d requests were not logged: the daemon was down or too slow",
				p.dropped)})
		}
		batches = append(batches, Batch{id, p.lines.Bytes()})
	}
	b.services = nil
	return batches
}
