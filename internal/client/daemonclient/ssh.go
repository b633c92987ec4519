package daemonclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/cli/cli/connhelper"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
)

// This file implements remote access over SSH. Connections to ssh://USER@HOST/SOCKET are made as the docker command
// makes them: ssh runs "docker system dial-stdio" on that machine.

func isSSH(host string) bool { return strings.HasPrefix(host, "ssh://") }

// ParallelRequests returns how many requests a command may send to the daemon at host at a time. Over ssh each needs
// one of the 10 sessions that sshd allows a login, or on Windows a login of its own. Go's client keeps two connections
// for further requests.
func ParallelRequests(host string) int {
	if isSSH(host) {
		return http.DefaultMaxIdleConnsPerHost
	}
	return 16
}

// CheckStackAccess returns the refusal for a deploy key or read-only key that may not deploy a stack, or not remove it.
// Such keys come by ssh. Other errors are left to the command's own requests.
func CheckStackAccess(ctx context.Context, cl client.APIClient, host, stack string, remove bool) error {
	if !isSSH(host) {
		return nil
	}
	_, err := Get(ctx, cl, api.StackAccess.URL(url.Values{"remove": {strconv.FormatBool(remove)}}, stack))
	if refusal, ok := errors.AsType[*RefusalError](err); ok && refusal.Status == http.StatusForbidden {
		return advice.Add(err, "Nothing was changed.")
	}
	return nil
}

// withDefaultSocket adds the daemon's socket to an ssh URL without a path, which would lead to the Docker Engine.
func withDefaultSocket(host string) string {
	u, err := url.Parse(host)
	if err != nil || strings.Trim(u.Path, "/") != "" {
		return host
	}
	u.Path = strings.TrimPrefix(DefaultHost, "unix://")
	return u.String()
}

// withHost is like client.WithHost, and also accepts ssh URLs.
func withHost(host string) client.Opt {
	if !isSSH(host) {
		return client.WithHost(host)
	}
	return func(cl *client.Client) error {
		if _, err := connhelper.GetConnectionHelper(host); err != nil {
			return err
		}
		// The scheme unix keeps HTTP_PROXY from applying. The dialer ignores the path.
		if err := client.WithHost(DefaultHost)(cl); err != nil {
			return err
		}
		return client.WithDialContext(func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dialSSH(ctx, host)
		})(cl)
	}
}

// NewForDockerCommands returns the client that Docker's commands need in place of their own to share a login over ssh.
// It returns nil for any other address, also a malformed one.
func NewForDockerCommands(host, version string) *client.Client {
	if !isSSH(host) {
		return nil
	}
	cl, _ := client.NewClientWithOpts(
		withHost(host), client.WithVersionFromEnv(), client.WithAPIVersionNegotiation(), userAgent(version),
	)
	return cl
}

func dialSSH(ctx context.Context, host string) (net.Conn, error) {
	helper, err := connhelper.GetConnectionHelperWithSSHOpts(host, slices.Clip(sharingFlags(host)))
	if err != nil {
		return nil, err
	}
	conn, err := helper.Dialer(ctx, "", "")
	if err != nil {
		return nil, err
	}
	return sshConn{conn.(halfCloser)}, nil
}

type halfCloser interface {
	net.Conn
	CloseWrite() error
}

// sshConn is a connection through an ssh command.
type sshConn struct{ halfCloser }

// Close does not wait. Docker's Close waits for the end of ssh's standard error, which a master keeps open until the
// other machine has ended the session. The goroutine ends then, or with the master.
func (c sshConn) Close() error {
	go c.halfCloser.Close()
	return nil
}

// sshOutput finds what ssh printed in Docker's error. The URL before it has "stderr=" too in a request for logs.
var sshOutput = regexp.MustCompile(`(?s)command \[ssh .*?: stderr=(.*)`)

// sshRefused matches Docker's error if the docker command on that machine cannot open the socket. It lacks the cause,
// and has an address that stands in for the real one.
var sshRefused = regexp.MustCompile(`Cannot connect to the Docker daemon at (http://docker\.example\.com|` +
	DefaultHost + `)\.`)

// withSSHAdvice shortens Docker's error about a failed ssh command to what that command printed.
func withSSHAdvice(err error, host string) error {
	printed := sshOutput.FindStringSubmatch(err.Error())
	switch {
	case printed != nil:
		cause := cmp.Or(strings.TrimSpace(printed[1]), "ssh has lost its connection") // a master prints nothing
		err = fmt.Errorf("cannot connect to the miniswarm daemon at %s: %s", host, cause)
		switch {
		case strings.Contains(cause, "HOST IDENTIFICATION HAS CHANGED"):
			return err // ssh has said what to do
		case strings.Contains(cause, "Host key verification failed"):
			return advice.Add(err, "ssh must know that machine's host key, and cannot ask you here.\n"+
				"Log in once with ssh, and check the fingerprint.\n"+
				"In CI, add the host key to ~/.ssh/known_hosts: see docs/install.md.")
		case strings.Contains(cause, "Connection refused"):
			return advice.Add(err, "Check the address, and that sshd runs there. A firewall may also limit logins:\n"+
				"'ufw limit' refuses the sixth in 30 s. Then wait that long, or allow your address with 'ufw allow'.")
		case strings.TrimSpace(printed[1]) == "", strings.Contains(cause, "kex_exchange_identification"),
			strings.Contains(cause, "UNKNOWN port 65535"):
			return advice.Add(err, "ssh hides the errors of a jump host or ProxyCommand while it shares a login.\n"+
				"To see the cause, log in to that machine with ssh yourself.")
		}
	case sshRefused.MatchString(err.Error()):
		err = fmt.Errorf("cannot connect to the miniswarm daemon at %s: "+
			"it does not run, or that user is not in the group of its socket (usually docker)", host)
	case !client.IsErrConnectionFailed(err):
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return advice.Add(err, "A restricted key also loses its connections when its grant is changed or removed.")
		}
		return err
	}
	return advice.Add(err,
		"Check that ssh logs in to that machine, that the docker command is installed there,\n"+
			"and that 'miniswarm info' works there without sudo.")
}
