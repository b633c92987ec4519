package volumecopy

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
)

// Path begins the paths of all requests to a node. The name of an [Op] follows.
const Path = "/volume-copies/"

// Op is a kind of request.
type Op string

// The requests. The body of each is a [Request].
const (
	OpInspect    Op = "inspect"
	OpActivate   Op = "activate"
	OpDiscard    Op = "discard"
	OpRemove     Op = "remove"
	OpRemoveCopy Op = "remove-copy"
	OpTidy       Op = "tidy"
)

// Request has the arguments of an [Op].
type Request struct {
	Activation
	Keep Keep `json:",omitzero"`
}

// Answer ends every request.
type Answer struct {
	Refusal *Refusal `json:",omitempty"`
	// Error is a failure that may pass.
	Error     string `json:",omitempty"`
	Info      Info   `json:",omitzero"`
	Activated bool   `json:",omitempty"`
}

func (a Answer) err(node string) error {
	switch {
	case a.Refusal != nil:
		a.Refusal.Node = node
		return a.Refusal
	case a.Error != "":
		return errors.New(a.Error)
	}
	return nil
}

// MaxMessage limits the size of requests and answers.
const MaxMessage = 4 << 20

// Client asks nodes. It has no time limits but those of Dial and of the contexts.
type Client struct {
	// Dial opens a stream to a node's agent.
	Dial func(ctx context.Context, nodeID string) (net.Conn, error)
}

// Inspect measures the volume, which takes as long as 'du'. A volume that does not exist is no error.
func (c Client) Inspect(ctx context.Context, node, volume string) (Info, error) {
	a, err := c.call(ctx, node, OpInspect, Request{Activation: Activation{Volume: volume}})
	return a.Info, err
}

// Precopy copies the volume to the target's staging place while it is in use, in several passes, until little is left.
// It refuses what is not [Compatible] or does not fit. progress may be nil; it is called from one goroutine at a time.
func (c Client) Precopy(ctx context.Context, t Transfer, progress func(Progress)) (Result, error) {
	return Result{}, errors.ErrUnsupported
}

// Finish copies what has changed, verifies the copy, and makes it durable. It refuses with [InUse] if a container that
// uses the volume runs on the source at any time during the call. It also works without Precopy.
func (c Client) Finish(ctx context.Context, t Transfer, progress func(Progress)) (Result, error) {
	return Result{}, errors.ErrUnsupported
}

// Copy makes or renews the spare copy on the target. It pauses the volume's writers for the last pass. Whatever
// happens, the target keeps a whole copy if it had one, and the writers resume.
func (c Client) Copy(ctx context.Context, t Transfer, progress func(Progress)) (Result, error) {
	return Result{}, errors.ErrUnsupported
}

// Activate makes a whole copy the node's Docker volume, at once or not at all. A repeated call succeeds and changes
// nothing, even if the volume is in use by then.
func (c Client) Activate(ctx context.Context, node string, a Activation) error {
	_, err := c.call(ctx, node, OpActivate, Request{Activation: a})
	return err
}

// Discard ends a transfer on its target, and deletes what it has staged. It touches neither the volume nor the spare
// copy. activated reports that the transfer had been activated; otherwise it never will be.
func (c Client) Discard(ctx context.Context, node, volume, id string) (activated bool, err error) {
	a, err := c.call(ctx, node, OpDiscard, Request{Activation: Activation{Volume: volume, ID: id}})
	return a.Activated, err
}

// Remove deletes the Docker volume, and the ended containers of tasks that keep it. It refuses with [InUse] if other
// containers use it. A volume that does not exist is no error.
func (c Client) Remove(ctx context.Context, node, volume string) error {
	_, err := c.call(ctx, node, OpRemove, Request{Activation: Activation{Volume: volume}})
	return err
}

// RemoveCopy deletes the spare copy, if there is one.
func (c Client) RemoveCopy(ctx context.Context, node, volume string) error {
	_, err := c.call(ctx, node, OpRemoveCopy, Request{Activation: Activation{Volume: volume}})
	return err
}

// Tidy deletes what other transfers have staged on the node. Spare copies stay. Without Tidy, a node deletes a staging
// place when the next transfer of that volume begins, and an unfinished one after a day.
func (c Client) Tidy(ctx context.Context, node string, keep Keep) error {
	_, err := c.call(ctx, node, OpTidy, Request{Keep: keep})
	return err
}

func (c Client) call(ctx context.Context, node string, op Op, req Request) (a Answer, err error) {
	conn, err := c.Dial(ctx, node)
	if err != nil {
		return a, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	body, _ := json.Marshal(req)
	post, _ := http.NewRequest(http.MethodPost, "http://node"+Path+string(op), bytes.NewReader(body))
	if err := post.Write(conn); err != nil {
		return a, fmt.Errorf("cannot ask the node: %w", err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), post)
	if err != nil {
		return a, fmt.Errorf("the node did not answer: %w", err)
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(io.LimitReader(resp.Body, MaxMessage)).Decode(&a); err != nil {
		return a, fmt.Errorf("the node did not answer: %w", err)
	}
	return a, a.err(node)
}
