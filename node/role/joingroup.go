package role

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/manager/identity"
)

const (
	joinTimeout  = 15 * time.Second
	joinInterval = 200 * time.Millisecond
	// attemptTimeout bounds the request to one manager, so that a manager that hangs does not use up joinTimeout.
	attemptTimeout = 5 * time.Second
)

// Join asks the leader to add this node to the raft group, or to save its new address. Any of the managers leads to
// the leader. Join tries for 15 seconds, which is enough for an election, and calls managers again in each round.
//
// client proves the identity of this node. Its idle connections are closed afterwards. A refusal is an
// [identity.StatusError].
func Join(
	ctx context.Context, client *http.Client, managers func() []protocol.ManagerAddr, join protocol.JoinRequest,
) (*protocol.JoinResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	defer client.CloseIdleConnections()
	body, err := json.Marshal(join)
	if err != nil {
		return nil, err
	}
	var last error
	for {
		for _, m := range managers() {
			response, leader, err := requestMembership(ctx, client, m.Addr, body)
			if response == nil && leader != "" {
				response, _, err = requestMembership(ctx, client, leader, body)
			}
			if response != nil {
				return response, nil
			}
			if refusal, ok := errors.AsType[*identity.StatusError](err); ok && refusal.Status < 500 {
				return nil, err
			}
			if last == nil || ctx.Err() == nil { // at the end, err only says that the time is over
				last = err
			}
		}
		if last == nil {
			last = errors.New("no other manager is known yet: this node learns their addresses from the leader")
		}
		if !retry.Sleep(ctx, joinInterval) {
			if errors.Is(ctx.Err(), context.Canceled) {
				return nil, ctx.Err()
			}
			return nil, last
		}
	}
}

// requestMembership sends one request. A manager that does not lead returns the leader's address instead of a
// response.
func requestMembership(ctx context.Context, client *http.Client, addr string, body []byte) (
	response *protocol.JoinResponse, leader string, err error,
) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	target := "https://" + addr + protocol.PathMembers
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target, bytes.NewReader(body))
	if err != nil {
		return nil, "", err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := client.Do(req)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err // the URL only repeats the address
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, "", fmt.Errorf("manager %s did not answer in time (it is busy, down or unreachable)", addr)
	}
	if err != nil {
		return nil, "", fmt.Errorf("the request to manager %s failed: %w", addr, err)
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
		response = new(protocol.JoinResponse)
		if err := json.NewDecoder(resp.Body).Decode(response); err != nil {
			return nil, "", fmt.Errorf("unreadable answer from manager %s: %w "+
				"(the connection broke, or the machines run different versions)", addr, err)
		}
		return response, "", nil
	case http.StatusMisdirectedRequest:
		return nil, resp.Header.Get(protocol.HeaderLeader), fmt.Errorf(
			"found no leader: manager %s is not the leader; more than half of the managers must run "+
				"and reach each other", addr)
	}
	raw, _ := io.ReadAll(io.LimitReader(resp.Body, 4096))
	return nil, "", &identity.StatusError{
		Status:  resp.StatusCode,
		Message: fmt.Sprintf("manager %s answered: %s", addr, apierror.Text(resp.Status, raw)),
	}
}
