package imagestore

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/base/nodename"
)

// The paths between managers.
const (
	pathCopy   = protocol.PathImages + "/copy/"  // GET + digest: what released managers call PathBlobs
	pathHold   = protocol.PathImages + "/hold"   // POST holdRequest; a line break every second, then holdAnswer
	pathSurvey = protocol.PathImages + "/survey" // POST; the sizes of the manager's blobs by digest
)

// silenceLimit is how long a manager may send nothing.
const silenceLimit = 15 * time.Second

var errSilent = fmt.Errorf("it sent nothing for %s", silenceLimit)

// holdRequest asks a manager to fetch the blobs that it lacks, and to keep all of them for a push.
type holdRequest struct {
	Push  string
	Blobs []cluster.Blob
	// From is the node id of the manager to ask first.
	From string
}

// holdAnswer is empty if the manager has all blobs.
type holdAnswer struct {
	Status int             `json:",omitempty"`
	Error  *apierror.Error `json:",omitempty"`
}

// peers sends requests to the other managers.
type peers struct{ cfg Config }

// others returns the other managers, those with the given node ids first.
func (p peers) others(first ...string) []protocol.Member {
	var front, back []protocol.Member
	for _, m := range p.cfg.State.Members() {
		switch {
		case m.NodeID == p.cfg.NodeID:
		case slices.Contains(first, m.NodeID):
			front = append(front, m)
		default:
			back = append(back, m)
		}
	}
	return append(front, back...)
}

// name returns what messages call a manager.
func (p peers) name(nodeID string) string { return nodename.In(p.cfg.State.Snapshot(), nodeID) }

// open returns the body of an answer, which fails when the manager falls silent.
func (p peers) open(ctx context.Context, m protocol.Member, method, path string, body []byte) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	answer := &watchedBody{cancel: cancel, timer: time.AfterFunc(silenceLimit, func() { cancel(errSilent) })}
	req, err := http.NewRequestWithContext(ctx, method, "https://"+m.Addr+path, bytes.NewReader(body))
	if err != nil {
		return nil, errors.Join(err, answer.Close())
	}
	req.Header["Idempotency-Key"] = nil // lets net/http repeat a POST that has met a closed connection
	resp, err := p.cfg.Transport(m.NodeID).RoundTrip(req)
	if err != nil {
		return nil, errors.Join(err, answer.Close())
	}
	answer.body = resp.Body
	if resp.StatusCode >= http.StatusMultipleChoices {
		defer answer.Close()
		return nil, httpapi.ReadError(resp, "the manager")
	}
	return answer, nil
}

// post sends a request, and decodes the answer unless that is nil.
func (p peers) post(ctx context.Context, m protocol.Member, path string, request, answer any) error {
	encoded, err := json.Marshal(request)
	if err != nil {
		return err
	}
	body, err := p.open(ctx, m, http.MethodPost, path, encoded)
	if err != nil {
		return err
	}
	defer body.Close()
	all, err := io.ReadAll(body)
	if err != nil || answer == nil {
		return err
	}
	return json.Unmarshal(all, answer)
}

func (p peers) hold(ctx context.Context, m protocol.Member, req holdRequest) error {
	var answer holdAnswer
	if err := p.post(ctx, m, pathHold, req, &answer); err != nil || answer.Error == nil {
		return err
	}
	answer.Error.Status = answer.Status
	return answer.Error
}

// watchedBody counts only the time in which it waits for the other side, not that of a slow disk on this one.
type watchedBody struct {
	body   io.ReadCloser
	timer  *time.Timer
	cancel context.CancelCauseFunc
}

func (b *watchedBody) Read(p []byte) (int, error) {
	b.timer.Reset(silenceLimit)
	defer b.timer.Stop()
	return b.body.Read(p)
}

func (b *watchedBody) Close() error {
	defer b.cancel(nil)
	b.timer.Stop()
	if b.body == nil {
		return nil
	}
	return b.body.Close()
}
