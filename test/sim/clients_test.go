package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/docker/docker/api/types/swarm"
)

// clients create, read, update and remove configs through any manager and record the responses.
type clients struct {
	w     *world
	clock atomic.Int64

	mu      sync.Mutex // guards all below
	history []porcupine.Operation
	acked   int
}

// Images whose containers exit by themselves.
const (
	failingImage    = "sick:1" // exits with an error after half a second
	completingImage = "done:1" // exits successfully after a second
)

// unanswered is the return time of a request without a response: it may take effect at any later time.
const unanswered = int64(1) << 60

// client sends one request after another until ctx ends.
func (c *clients) client(ctx context.Context, id int) {
	r := c.w.random(10 + uint64(id))
	seen := map[string]response{} // the last read of each name
	for n := 0; ctx.Err() == nil; n++ {
		h := c.w.pickManager(r)
		in := request{name: configName(r.IntN(4)), label: fmt.Sprintf("%d-%d", id, n)}
		switch k := r.IntN(10); {
		case k < 2:
			in.verb = create
		case k < 5 && seen[in.name].id != "":
			in.verb, in.id, in.version = update, seen[in.name].id, seen[in.name].version
		case k < 6 && seen[in.name].id != "":
			in.verb, in.id = remove, seen[in.name].id
		default:
			in.verb = read
		}
		begin := c.clock.Add(1)
		do := c.request
		if in.verb == read && r.IntN(3) == 0 {
			do = c.readLocal
		}
		out, answered, sent := do(ctx, h, in)
		if in.verb != read || *verbose {
			c.w.trace("client %d at %s: %+v: %+v, answered %v, sent %v", id, h, in, out, answered, sent)
		}
		switch {
		case in.verb == read && out.kind == "ok":
			seen[in.name] = out
		case in.verb != create:
			delete(seen, in.name)
		}
		if sent && (answered || in.verb != read) {
			c.record(id, begin, in, out, answered)
		}
		_ = pause(ctx, time.Duration(50+r.IntN(400))*time.Millisecond)
	}
}

func (c *clients) record(id int, begin int64, in request, out response, answered bool) {
	op := porcupine.Operation{ClientId: id, Input: in, Call: begin, Output: out, Return: unanswered}
	if answered {
		op.Return = c.clock.Add(1)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.history = append(c.history, op)
	if answered && in.verb != read && out.kind == "ok" {
		c.acked++
	}
}

// request sends a request. An update that was refused because its version is outdated counts as answered.
func (c *clients) request(ctx context.Context, h *host, in request) (out response, answered, sent bool) {
	spec := swarm.ConfigSpec{Annotations: swarm.Annotations{Name: in.name, Labels: map[string]string{"v": in.label}},
		Data: []byte("x")}
	var status int
	var answer []byte
	switch in.verb {
	case create:
		status, answer = c.w.api(ctx, h, http.MethodPost, "/configs/create", spec)
	case read:
		status, answer = c.w.api(ctx, h, http.MethodGet, "/configs/"+in.name, nil)
	case update:
		status, answer = c.w.api(ctx, h, http.MethodPost, fmt.Sprintf("/configs/%s/update?version=%d", in.id,
			in.version), spec)
	case remove:
		status, answer = c.w.api(ctx, h, http.MethodDelete, "/configs/"+in.id, nil)
	}
	switch {
	case status == notSent:
		return out, false, false
	case status == noAnswer:
		return out, false, true
	case status == http.StatusForbidden && c.w.rolesChange: // the node was demoted, and the leader refuses it
		return out, false, false
	case status == http.StatusNotFound:
		return response{kind: "absent"}, true, true
	case status == http.StatusConflict:
		return response{kind: "exists"}, true, true
	case status >= 500 && strings.Contains(string(answer), "out of sequence"):
		return response{kind: "stale"}, true, true
	case status >= 300:
		c.w.violation("%s %+v: status %d: %s", h, in, status, answer)
		return out, false, true
	}
	out.kind = "ok"
	var got swarm.Config
	if in.verb == create || in.verb == read {
		if err := json.Unmarshal(answer, &got); err != nil {
			c.w.violation("%s %+v: answer %s: %v", h, in, answer, err)
		}
		out.id, out.version, out.label = got.ID, got.Version.Index, got.Spec.Labels["v"]
	}
	return out, true, true
}

// readLocal does a linearizable read on a manager's own replica, whether or not the manager leads.
func (c *clients) readLocal(ctx context.Context, h *host, in request) (out response, answered, sent bool) {
	p := h.managerProcess()
	if p == nil {
		return out, false, false
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	snap, err := controlAPI{p: p}.Read(ctx)
	if err != nil {
		return out, false, true
	}
	for o := range snap.Configs() {
		if o.Spec.Name == in.name {
			return response{kind: "ok", id: o.ID, version: o.Version.Index, label: o.Spec.Labels["v"]}, true, true
		}
	}
	return response{kind: "absent"}, true, true
}

// readAll reads every name once at the end.
func (c *clients) readAll(ctx context.Context) {
	for i := range 4 {
		in := request{verb: read, name: configName(i)}
		begin := c.clock.Add(1)
		all := c.w.runningManagers()
		out, answered, _ := c.request(ctx, all[i%len(all)].h, in)
		if !answered {
			c.w.violation("a healthy cluster did not answer %+v", in)
			continue
		}
		c.record(100, begin, in, out, true)
	}
}
