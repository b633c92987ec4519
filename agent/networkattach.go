package agent

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/stream/leaderconn"
)

const (
	// attachLimit limits the time for attaching a container to a network (swarm-semantics.md, 5.6).
	attachLimit = 20 * time.Second
	// findLeaderLimit is how long Attach looks for a leader. An election takes 1 to 2 seconds.
	findLeaderLimit = 5 * time.Second
	// maxManagersAsked limits the requests of one round, in case the managers name different leaders again and again.
	maxManagersAsked = 16
	// settleLimit limits how long SettleAttachments waits.
	settleLimit = 2 * time.Second
)

// Attached is the attachment of one container to a network of the cluster, on this node.
type Attached struct {
	// Network is the engine's name of the network.
	Network string
	// Address is the container's address.
	Address netip.Addr
	// Address6 is the container's IPv6 address, invalid if the network has none on this node.
	Address6 netip.Addr
	// Resolver is the address of the network's DNS server; invalid on a node without one.
	Resolver netip.Addr
	// Done must be called when the container exists, or when it will not be created. In the second case the attachment
	// is removed.
	Done func()
}

// AttachError is the managers' refusal to attach a container.
type AttachError struct {
	// Status is the HTTP status: 404 if the cluster has no such network, 403 if containers without a service must not
	// be attached to it.
	Status int
	Text   string
}

func (e *AttachError) Error() string { return e.Text }

// StatusCode returns the HTTP status.
func (e *AttachError) StatusCode() int { return e.Status }

// Attach attaches a container that belongs to no service to a network of the cluster, and makes the engine's network.
// The agent chooses the request's ID. The attachment lasts until Done was called and the engine has no container with
// that address. A refusal is an [*AttachError].
func (a *Agent) Attach(ctx context.Context, req protocol.AttachRequest) (*Attached, error) {
	if a.cfg.Mesh == nil {
		const text = "this node runs without overlay networking, so its containers cannot use the cluster's " +
			"networks; 'miniswarm doctor' on this node says why"
		return nil, &AttachError{http.StatusNotImplemented, text}
	}
	ctx, cancel := context.WithTimeout(ctx, attachLimit)
	defer cancel()
	var at *Attached
	var err error
	if shared := a.attached.share(req); shared != nil {
		req.ID = shared.task.ID
		req.Names, err = shared.withNamesOfHolders(ctx, req.Names)
	} else {
		req.ID = cluster.NewID(rand.Reader)
		a.attached.creationBegins(req.ID)
	}
	if err == nil {
		at, err = a.attach(ctx, req)
	}
	if err != nil {
		a.attached.creationEnded(req.ID)
		return nil, err
	}
	at.Done = func() { a.attached.creationEnded(req.ID) }
	return at, nil
}

// SettleAttachments waits until the managers have removed the attachments of containers that the engine no longer has.
// Call it after removing a container, so that its network can be removed next. It gives up after a short time; the
// attachments are then removed later.
func (a *Agent) SettleAttachments(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, settleLimit)
	defer cancel()
	var ending []*runner
	for _, id := range a.attached.tasksWithoutContainer(ctx) {
		if r := a.worker.runnerOf(id); r != nil {
			ending = append(ending, r)
		}
	}
	a.attached.checkAll()
	for _, r := range ending {
		select {
		case <-r.done:
		case <-ctx.Done():
		}
	}
}

// attach has the managers create an attachment task, and waits until this node has prepared it.
func (a *Agent) attach(ctx context.Context, req protocol.AttachRequest) (*Attached, error) {
	if err := a.requestAttachment(ctx, req); err != nil {
		return nil, err
	}
	r, err := a.worker.waitForAttachment(ctx, req.ID)
	if _, notMade := errors.AsType[networkNotMadeError](err); notMade || errors.Is(err, errAttachmentRemoved) {
		return nil, err // the managers' logs say no more
	}
	const text = "attaching to network failed, make sure your network options are correct and check manager logs"
	if errors.Is(err, context.DeadlineExceeded) {
		// The managers have responded. The API would blame them for an error that wraps the timeout.
		return nil, networkNotMadeError(text + ": the managers accepted the container, " +
			"but this node did not get the network ready in time")
	}
	if err != nil {
		return nil, fmt.Errorf(text+": %w", err)
	}
	task := r.ctl.(*attachmentTask)
	name, gateway, _ := task.endpoint()
	at := &Attached{Network: name, Address: task.address(), Address6: task.address6()}
	if a.cfg.Names != nil {
		at.Resolver = gateway.Addr()
	}
	return at, nil
}

// errAttachmentRemoved means that the managers removed the attachment before it could be used.
var errAttachmentRemoved = errors.New("the managers withdrew the container's address while this node was setting up " +
	"the network; try again once 'miniswarm node ls' shows this node as Ready")

// networkNotMadeError is the error of an attachment task: the managers accepted the attachment, but this node's engine
// could not make the network.
type networkNotMadeError string

func (e networkNotMadeError) Error() string { return string(e) }

// waitForAttachment returns the runner of an attachment task when its network is ready.
func (w *worker) waitForAttachment(ctx context.Context, taskID string) (*runner, error) {
	lastErr := "" // why preparing is being retried
	for {
		w.mu.Lock()
		r, changed := w.tasks[taskID], w.added
		w.mu.Unlock()
		if r != nil {
			r.mu.Lock()
			st, removed := r.status, r.removed
			changed, lastErr = r.moved, st.Err
			r.mu.Unlock()
			endedWithoutError := cluster.Terminal(st.State) && st.Err == ""
			switch {
			case removed, endedWithoutError:
				return nil, errAttachmentRemoved
			case cluster.Terminal(st.State):
				return nil, networkNotMadeError(st.Err)
			case !cluster.Before(st.State, swarm.TaskStateReady):
				return r, nil
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			if err := context.Cause(ctx); lastErr == "" || !errors.Is(err, context.DeadlineExceeded) {
				return nil, err
			}
			return nil, networkNotMadeError(lastErr)
		}
	}
}

// requestAttachment asks the managers until the leader has responded. Repeating the same request has no effect.
func (a *Agent) requestAttachment(ctx context.Context, req protocol.AttachRequest) error {
	body, err := json.Marshal(req)
	if err != nil {
		return fmt.Errorf("encode the request: %w; this is a bug in miniswarm, please report it", err)
	}
	deadline := time.Now().Add(findLeaderLimit)
	for {
		lastErr := errNoManager
		addrs, _ := a.managersToAsk()
		for i := 0; i < len(addrs); i++ {
			err := a.postAttachment(ctx, addrs[i], body)
			if _, refused := errors.AsType[*AttachError](err); err == nil || refused {
				return err
			}
			other, ok := errors.AsType[*leaderconn.NotLeaderError](err)
			namesOtherLeader := ok && other.Leader != "" && other.Leader != addrs[i]
			if namesOtherLeader && i < maxManagersAsked {
				addrs = append(addrs, other.Leader)
			}
			lastErr = err
		}
		if !time.Now().Before(deadline) || !retry.Sleep(ctx, 2*minReconnect) {
			return noLeaderError(lastErr)
		}
	}
}

// noLeaderError returns the error of a request that no leader has carried out. It adds advice unless cause has some.
func noLeaderError(cause error) error {
	if strings.Contains(cause.Error(), "'miniswarm ") {
		return cause
	}
	return fmt.Errorf("%w; if this repeats, run 'miniswarm doctor' on this node", cause)
}

// postAttachment sends the request to one manager.
func (a *Agent) postAttachment(ctx context.Context, addr string, body []byte) error {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, leaderconn.Timeout)
		defer cancel()
		return a.cfg.Dial(ctx, addr)
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
	target := url.URL{Scheme: "http", Host: addr, Path: protocol.PathAttach} // Dial encrypts the connection
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, target.String(), bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("this node knows a manager by the invalid address %q: %w; "+
			"name a valid one with 'miniswarm rejoin ADDRESS' on this node", addr, err)
	}
	post.Header.Set("Content-Type", "application/json")
	resp, err := client.Do(post)
	if err != nil {
		// Do adds the method and the URL, which say nothing to a person.
		return fmt.Errorf("cannot reach manager %s: %w", addr, cmp.Or(errors.Unwrap(err), err))
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, leaderconn.MaxErrorBody))
	response := apierror.Read(resp.StatusCode, text, "")
	switch resp.StatusCode {
	case http.StatusNoContent:
		return nil
	case http.StatusMisdirectedRequest:
		return &leaderconn.NotLeaderError{Addr: addr, Leader: resp.Header.Get(protocol.HeaderLeader)}
	case http.StatusServiceUnavailable:
		return fmt.Errorf("manager %s answered: %s", addr, response.Message)
	}
	return &AttachError{resp.StatusCode, response.Message}
}
