// Package daemonclient connects the commands to the miniswarm daemon.
//
// The daemon serves Docker's Engine API, which Docker's own client speaks, and some endpoints of its own under
// /miniswarm/. This package makes the client and sends the requests for which Docker's client has no method.
package daemonclient

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"strings"

	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/advice"
)

// DefaultHost is the socket on which a machine's daemon listens.
const DefaultHost = "unix:///run/miniswarm.sock"

// URL returns host as a URL. An absolute path is the path of a unix socket; Docker's client would take it for a TCP
// address.
func URL(host string) string {
	if isSSH(host) {
		return withDefaultSocket(host)
	}
	if strings.HasPrefix(host, "/") {
		return "unix://" + host
	}
	return host
}

// New returns a client of the daemon at host. It does not connect yet. The daemon logs version as the user agent.
func New(host, version string) (*client.Client, error) {
	cl, err := client.NewClientWithOpts(withHost(host), client.WithAPIVersionNegotiation(), userAgent(version))
	if err != nil {
		return nil, connectError(host, err)
	}
	return cl, nil
}

func userAgent(version string) client.Opt { return client.WithUserAgent("miniswarm/" + version) }

func connectError(host string, err error) error {
	return fmt.Errorf("cannot connect to the daemon at %s: %w; --host takes a socket's path or ssh://USER@MACHINE",
		host, err)
}

// Get returns the body of a page that Docker's client has no method for.
func Get(ctx context.Context, cl client.APIClient, path string) ([]byte, error) {
	return Do(ctx, cl, http.MethodGet, path, nil)
}

// Do sends a request that Docker's client has no method for and returns the body of the answer.
// The body of the request is JSON; nil sends none.
func Do(ctx context.Context, cl client.APIClient, method, path string, body io.Reader) ([]byte, error) {
	header := make(http.Header)
	if body != nil {
		header.Set("Content-Type", "application/json")
	}
	answer, err := Open(ctx, cl, method, path, header, body)
	if err != nil {
		return nil, err
	}
	defer answer.Close()
	all, err := io.ReadAll(answer)
	if err != nil {
		return nil, fmt.Errorf("the daemon's answer to the request %s is incomplete: %w", path, err)
	}
	return all, nil
}

// refusalPrefix begins the daemon's refusals, as in Docker's client.
const refusalPrefix = "Error response from daemon:"

// RefusalError is the daemon's answer to a request that it refuses.
type RefusalError struct {
	Status  int
	Message string
}

func (e *RefusalError) Error() string { return refusalPrefix + " " + e.Message }

// Open sends a request and returns the body of the answer as a stream, which the caller closes. If the daemon refuses
// the request, the error has the daemon's message.
func Open(
	ctx context.Context, cl client.APIClient, method, path string, header http.Header, body io.Reader,
) (io.ReadCloser, error) {
	host, err := client.ParseHostURL(cl.DaemonHost())
	if err != nil {
		return nil, fmt.Errorf("invalid daemon address %q: %w", cl.DaemonHost(), err)
	}
	address := host.Host
	if host.Scheme != "tcp" {
		address = "miniswarm" // any name will do: the transport connects to the socket
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+address+path, body)
	if err != nil {
		return nil, fmt.Errorf("invalid request %s: %w", path, err)
	}
	req.Header = header
	resp, err := cl.HTTPClient().Do(req)
	if dial, ok := errors.AsType[*net.OpError](err); ok && dial.Op == "dial" {
		return nil, fmt.Errorf("cannot connect to the miniswarm daemon at %s: %w", cl.DaemonHost(), dial)
	}
	if err != nil {
		return nil, fmt.Errorf("the daemon did not answer the request %s: %w", path, err)
	}
	if resp.StatusCode < 300 {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("the daemon's answer to the request %s is incomplete: %w", path, err)
	}
	var refusal struct{ Message string }
	if json.Unmarshal(answer, &refusal) != nil || refusal.Message == "" {
		refusal.Message = resp.Status
	}
	return nil, &RefusalError{Status: resp.StatusCode, Message: refusal.Message}
}

// WithAdvice adds what to do to an error that says that the daemon at host cannot be reached. It returns other errors
// as they are.
func WithAdvice(err error, host string) error {
	if err != nil && isSSH(host) {
		return withSSHAdvice(err, host)
	}
	op, isNetwork := errors.AsType[*net.OpError](err)
	interrupted := isNetwork && (op.Op == "read" || op.Op == "write")
	unreachable := isNetwork && op.Op == "dial"
	if err == nil || !client.IsErrConnectionFailed(err) && !interrupted && !unreachable {
		return err
	}
	if errors.Is(err, fs.ErrPermission) {
		return advice.Add(
			err, "Only root and the socket's group (usually docker) may use the daemon. Run the command with sudo.",
		)
	}
	if interrupted || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return advice.Add(err, "The connection to the daemon was lost; 'miniswarm doctor' shows whether it runs.\n"+
			"If the command changes something, check its result before you repeat it.")
	}
	if strings.HasPrefix(host, "tcp://") {
		return advice.Add(err, "Check the address (--host), the firewall, and that the daemon there runs.")
	}
	return advice.Add(err, "The miniswarm daemon is not running, or it uses another socket (--host).\n"+
		"To start it, run 'miniswarm start'.")
}

// AdviseVersions adds what to do to the error about an answer that cannot be decoded.
func AdviseVersions(err error) error {
	return advice.Add(err, "This command and the daemon may be of different versions; 'miniswarm version' shows both.")
}
