// Package daemonclient connects the commands to the miniswarm daemon.
//
// The daemon serves Docker's Engine API, which Docker's own client speaks, and some endpoints of its own under
// /miniswarm/. This package makes the client and sends the requests for which Docker's client has no method.
package daemonclient

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"

	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// DefaultHost is the socket on which a machine's daemon listens.
const DefaultHost = "unix:///run/miniswarm.sock"

// ErrNoHost means that the address of the daemon is empty, as it is by default on a machine that is only a client.
var ErrNoHost = errors.New("no cluster specified; put --host ssh://USER@MANAGER before the command, " +
	"or set MINISWARM_HOST to that address")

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
		return nil, HostError(host, err)
	}
	KeepReasons(cl)
	return cl, nil
}

// KeepReasons lets package apierror learn the reasons of refusals, which Docker's client drops, and makes
// [WithHeader] work. Call it before the client is shared. The transport is wrapped last, because Docker's client takes
// its dialer from a plain one.
func KeepReasons(cl client.APIClient) {
	if docker, ok := cl.(*client.Client); ok {
		wrapped := docker.HTTPClient()
		wrapped.Transport = apierror.Transport{RoundTripper: headerTransport{wrapped.Transport}}
		_ = client.WithHTTPClient(wrapped)(docker) // cannot fail
	}
}

func userAgent(version string) client.Opt { return client.WithUserAgent("miniswarm/" + version) }

// HostError is the error for an address of the daemon that Docker's code refuses with err.
func HostError(host string, err error) error {
	if host == "" {
		return ErrNoHost
	}
	const hint = "use a socket's path or ssh://USER@MACHINE"
	cause := strings.TrimPrefix(err.Error(), "unable to resolve docker endpoint: ")
	if strings.HasPrefix(cause, "unable to parse docker host") { // it only repeats the address
		return fmt.Errorf("invalid --host (or MINISWARM_HOST) %q: %s", host, hint)
	}
	return fmt.Errorf("invalid --host (or MINISWARM_HOST) %q: %s; %s", host, cause, hint)
}

// These errors tell the end of a connection from the end of a file.
var (
	errNoResponse = errors.New("the daemon did not answer")
	errIncomplete = errors.New("the daemon did not finish its answer")
)

// changeError is the error of a request that may have changed something.
type changeError struct{ error }

func (e changeError) Unwrap() error { return e.error }

// markChange marks the error of a request, unless the request only reads. Checks and plans only read.
func markChange(method, path string, err error) error {
	if onlyReads(method) || path == api.Check.Path() || strings.Contains(path, api.Plan.Path()) {
		return err
	}
	return changeError{err}
}

func onlyReads(method string) bool { return method == http.MethodGet || method == http.MethodHead }

// mayHaveChanged reports whether err is from a request that may have changed something.
func mayHaveChanged(err error) bool {
	if failed, ok := errors.AsType[*url.Error](err); ok { // from Docker's client
		return !onlyReads(strings.ToUpper(failed.Op))
	}
	_, ok := errors.AsType[changeError](err)
	return ok
}

// Get returns the body of a page that Docker's client has no method for.
func Get(ctx context.Context, cl client.APIClient, path string) ([]byte, error) {
	return Do(ctx, cl, http.MethodGet, path, nil)
}

// Do sends a request that Docker's client has no method for and returns the body of the response. The request is sent
// as JSON; nil sends no body.
func Do(ctx context.Context, cl client.APIClient, method, path string, request any) ([]byte, error) {
	header := make(http.Header)
	var body io.Reader
	if request != nil {
		encoded, err := json.Marshal(request)
		if err != nil {
			return nil, err
		}
		body = bytes.NewReader(encoded)
		header.Set("Content-Type", "application/json")
	}
	response, err := Open(ctx, cl, method, path, header, body)
	if err != nil {
		return nil, err
	}
	defer response.Close()
	all, err := io.ReadAll(response)
	if err != nil {
		return nil, markChange(method, path, fmt.Errorf("%w to the request %s: %w", errIncomplete, path, err))
	}
	return all, nil
}

// refusalPrefix begins the daemon's refusals, as in Docker's client.
const refusalPrefix = "Error response from daemon:"

// RefusalError is the daemon's response to a request that it refuses.
type RefusalError struct {
	Status  int
	Message string
}

func (e *RefusalError) Error() string { return refusalPrefix + " " + e.Message }

// oldManagerError words the refusal of a route that the daemon does not have.
type oldManagerError struct{ refusal *RefusalError }

func (e oldManagerError) Unwrap() []error {
	return []error{e.refusal, apierror.NoSuchRoute.Mark(e.refusal)}
}

func (oldManagerError) Error() string {
	return "this manager or the leader runs an older miniswarm, which cannot do this; upgrade the managers"
}

// Open sends a request and returns the body of the response as a stream, which the caller closes. If the daemon refuses
// the request, the error has the daemon's message.
func Open(
	ctx context.Context, cl client.APIClient, method, path string, header http.Header, body io.Reader,
) (io.ReadCloser, error) {
	host, err := client.ParseHostURL(cl.DaemonHost())
	if err != nil {
		return nil, fmt.Errorf("invalid daemon address %q: %w", cl.DaemonHost(), err)
	}
	base := url.URL{Scheme: "http", Host: host.Host} // its String escapes the zone of an IPv6 address
	if host.Scheme != "tcp" {
		base.Host = "miniswarm" // any name will do: the transport connects to the socket
	}
	req, err := http.NewRequestWithContext(ctx, method, base.String()+path, body)
	if err != nil {
		return nil, fmt.Errorf("invalid request %s: %w", path, err)
	}
	req.Header = header
	resp, err := cl.HTTPClient().Do(req)
	if dial, ok := errors.AsType[*net.OpError](err); ok && dial.Op == "dial" {
		return nil, fmt.Errorf("cannot connect to the miniswarm daemon at %s: %w", cl.DaemonHost(), dial)
	}
	if err != nil {
		if failed, ok := errors.AsType[*url.Error](err); ok {
			err = failed.Err // without the URL, which repeats the path
		}
		return nil, markChange(method, path, fmt.Errorf("%w the request %s: %w", errNoResponse, path, err))
	}
	if resp.StatusCode < 300 {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	response, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("%w to the request %s: %w", errIncomplete, path, err)
	}
	refusal := apierror.Read(resp.StatusCode, response, resp.Status)
	refused := &RefusalError{resp.StatusCode, apierror.WithoutRPCCode(refusal.Message)}
	if refused.Status == http.StatusNotFound && apierror.NoSuchRoute.Caused(refusal) {
		return nil, oldManagerError{refused}
	}
	return nil, refused
}

// WithAdvice adds what to do to an error that says that the daemon at host cannot be reached. It returns other errors
// as they are.
func WithAdvice(err error, host string) error {
	if err == nil {
		return nil
	}
	if isSSH(host) {
		return withSSHAdvice(err, host)
	}
	op, isNetwork := errors.AsType[*net.OpError](err)
	ended := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	interrupted := isNetwork && (op.Op == "read" || op.Op == "write") ||
		ended && (errors.Is(err, errNoResponse) || errors.Is(err, errIncomplete))
	// Docker's inspect commands return only the text of an error.
	denied := dockerDenied.MatchString(err.Error())
	unreachable := isNetwork && op.Op == "dial" || denied ||
		strings.HasPrefix(err.Error(), "Cannot connect to the Docker daemon at ")
	if !client.IsErrConnectionFailed(err) && !interrupted && !unreachable {
		return err
	}
	err = withoutURL{err}
	if denied || errors.Is(err, fs.ErrPermission) {
		// systemd makes the socket for root alone, and the daemon opens it to the group.
		if file, _ := os.Stat(strings.TrimPrefix(host, "unix://")); file != nil && file.Mode() == fs.ModeSocket|0o600 {
			return advice.Add(err, "The daemon has not started. To start it or see why not, run 'sudo miniswarm start'.")
		}
		return advice.Add(
			err, "Only root and the socket's group (usually docker) may use the daemon. Run the command with sudo.",
		)
	}
	if interrupted || ended {
		err = advice.Add(err, "The connection to the daemon was lost; 'miniswarm doctor' shows whether it runs.")
		if mayHaveChanged(err) {
			return advice.Add(err, "The command may have taken effect; check its result before you repeat it.")
		}
		return err
	}
	if !strings.HasPrefix(URL(host), "unix://") { // Docker's commands take a bare name for a TCP address
		return advice.Add(err, "Check the address (--host), the firewall, and that the daemon there runs.")
	}
	return advice.Add(err, "The miniswarm daemon is not running, or it uses another socket (--host).\n"+
		"To start it, run 'miniswarm start'.")
}

// Docker's client quotes the URL of a failed request, in which the socket's path is encoded.
var (
	dockerDenied = regexp.MustCompile(
		`^permission denied while trying to connect to the Docker daemon socket at (\S+): \w+ "http://(?s:.*)`,
	)
	dockerFailed = regexp.MustCompile(`error during connect: \w+ "http://[^"]*"`)
)

// withoutURL shortens an error of Docker's client.
type withoutURL struct{ err error }

func (e withoutURL) Unwrap() error { return e.err }

func (e withoutURL) Error() string {
	text := dockerFailed.ReplaceAllString(e.err.Error(), errNoResponse.Error())
	return dockerDenied.ReplaceAllString(text, "cannot connect to the miniswarm daemon at $1: permission denied")
}

// AdviseVersions adds what to do to the error about a response that cannot be decoded.
func AdviseVersions(err error) error {
	return advice.Add(err, "This command and the daemon may be of different versions; 'miniswarm version' shows both.")
}
