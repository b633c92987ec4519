package volumecopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/miniswarm/miniswarm/internal/stream/upgrade"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// Client sends the leader's volume requests to nodes. Its only timeouts are those of Dial and of the contexts.
type Client struct {
	// Dial opens a stream to a node's agent.
	Dial func(ctx context.Context, nodeID string) (net.Conn, error)
}

// Inspect measures the volume, which takes as long as 'du'. A volume that does not exist is no error.
func (c Client) Inspect(ctx context.Context, node, volume string) (Info, error) {
	a, err := c.call(ctx, node, Request{Op: OpInspect, Activation: Activation{Volume: volume}})
	return a.Info, err
}

// Activate makes a complete copy the node's Docker volume, at once or not at all. A repeated call succeeds and changes
// nothing, even if the volume is in use by then.
func (c Client) Activate(ctx context.Context, node string, a Activation) error {
	_, err := c.call(ctx, node, Request{Op: OpActivate, Activation: a})
	return err
}

// Discard ends a transfer on its target, and deletes what it has staged. It touches neither the volume nor the standby
// copy. activated reports that the transfer had been activated; otherwise it never will be.
func (c Client) Discard(ctx context.Context, node, volume, id string) (activated bool, err error) {
	a, err := c.call(ctx, node, Request{Op: OpDiscard, Activation: Activation{Volume: volume, ID: id}})
	return a.Activated, err
}

// Remove deletes the Docker volume, and the exited task containers that still mount it. It refuses with [InUse] if
// other containers use it. A volume that does not exist is no error.
func (c Client) Remove(ctx context.Context, node, volume string) error {
	_, err := c.call(ctx, node, Request{Op: OpRemove, Activation: Activation{Volume: volume}})
	return err
}

// Expiring lists the node's unused volumes that may expire. The needed ones count as used, and the adopted ones never
// expire from now on.
func (c Client) Expiring(ctx context.Context, node string, needed, adopted []string) (replicadata.Expiring, error) {
	a, err := c.call(ctx, node, Request{Op: OpExpiring, Volumes: needed, Adopted: adopted})
	return a.Expiring, err
}

// Expire deletes a volume that Expiring has listed. It refuses with [InUse] if it was written to while it was listed.
func (c Client) Expire(ctx context.Context, node, volume string) error {
	_, err := c.call(ctx, node, Request{Op: OpExpire, Activation: Activation{Volume: volume}})
	return err
}

// RemoveCopy deletes the standby copy, if there is one.
func (c Client) RemoveCopy(ctx context.Context, node, volume string) error {
	_, err := c.call(ctx, node, Request{Op: OpRemoveCopy, Activation: Activation{Volume: volume}})
	return err
}

func (c Client) call(ctx context.Context, node string, req Request) (Response, error) {
	p, err := c.open(ctx, node)
	if err != nil {
		return Response{}, err
	}
	defer p.Close()
	return p.ask(req, nil, nil)
}

// peer is a link to a node.
type peer struct {
	*Link
	node string
}

func (c Client) open(ctx context.Context, node string) (_ *peer, err error) {
	conn, err := c.Dial(ctx, node)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	stream, resp, err := upgrade.Ask(conn, upgrade.NewRequest(http.MethodPost, "node", Path), Protocol)
	switch {
	case err != nil:
		err = fmt.Errorf("the node did not answer: %w", cmp.Or(context.Cause(ctx), err))
	case stream != nil:
		return &peer{NewLink(ctx, conn, stream), node}, nil
	default:
		err = fmt.Errorf("the node answered %s", resp.Status)
	}
	_ = conn.Close()
	return nil, err
}

// ask sends a request and returns its response, see [Link.Await].
func (p *peer) ask(req Request, data io.Writer, progress func(Progress)) (Response, error) {
	if err := p.Send(req); err != nil {
		return Response{}, err
	}
	a, err := p.Await(data, progress)
	if a.Refusal != nil {
		err = p.named(err)
	}
	return a, err
}

// named records this node as the sender of a [Refusal], unless the refusal names another node.
func (p *peer) named(err error) error {
	if r, ok := errors.AsType[*Refusal](err); ok && r.Node == "" {
		r.Node = p.node
	}
	return err
}
