package daemonclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/docker/cli/cli/connhelper"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
)

// Connections to ssh://USER@HOST/SOCKET are made as the docker command makes them: ssh runs "docker system dial-stdio"
// on that machine.

func isSSH(host string) bool { return strings.HasPrefix(host, "ssh://") }

// ParallelRequests returns how many requests a command may send to the daemon at host at a time. Over ssh each needs a
// login of its own: sshd drops some from 10 unfinished logins on, and "ufw limit" blocks from 6 in 30 s. Go's client
// keeps two connections for further requests.
func ParallelRequests(host string) int {
	if isSSH(host) {
		return http.DefaultMaxIdleConnsPerHost
	}
	return 16
}

// CheckStackAccess returns the refusal for a restricted key that may not deploy a stack, or not remove it. Such keys
// come by ssh. Other errors, such as those of an older daemon, are left to the command's own requests.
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
		helper, err := connhelper.GetConnectionHelper(host)
		if err != nil {
			return err
		}
		// The scheme unix keeps HTTP_PROXY from applying. The dialer ignores the path.
		if err := client.WithHost(DefaultHost)(cl); err != nil {
			return err
		}
		return client.WithDialContext(helper.Dialer)(cl)
	}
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
		err = fmt.Errorf("cannot connect to the miniswarm daemon at %s: %s", host, strings.TrimSpace(printed[1]))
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
