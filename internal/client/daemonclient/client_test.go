package daemonclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/docker/docker/client"
)

func TestAddressMayHaveAZone(t *testing.T) {
	errDialed := errors.New("dialed")
	dial := func(context.Context, string, string) (net.Conn, error) { return nil, errDialed }
	const host = "tcp://[2001:db8::1%25eth0]:2375"
	cl, err := client.NewClientWithOpts(client.WithHost(host), client.WithDialContext(dial))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Get(t.Context(), cl, "/metrics"); !errors.Is(err, errDialed) {
		t.Errorf("got %v, want %v", err, errDialed)
	}
}

func TestWithAdvice(t *testing.T) {
	for _, c := range []struct {
		host string
		err  error
		want string // the beginning of the text
	}{
		{
			"ssh://vm1",
			errors.New(`Get "http://miniswarm/logs?stderr=1": command [ssh vm1] has exited: stderr=Permission denied`),
			"cannot connect to the miniswarm daemon at ssh://vm1: Permission denied\nCheck that ssh",
		},
		{
			"ssh://vm1",
			errors.New("command [ssh vm1] has exited: stderr="),
			"cannot connect to the miniswarm daemon at ssh://vm1: ssh has lost its connection\nssh hides the errors",
		},
		{
			"ssh://vm1",
			errors.New("command [ssh vm1] has exited: stderr=Connection closed by UNKNOWN port 65535\r\n"),
			"cannot connect to the miniswarm daemon at ssh://vm1: Connection closed by UNKNOWN port 65535\nssh hides",
		},
		{
			"ssh://vm1",
			errors.New("command [ssh vm1] has exited: stderr=port 22: Connection refused\r\n"),
			"cannot connect to the miniswarm daemon at ssh://vm1: port 22: Connection refused\n" +
				"Check the address, and that sshd runs there. A firewall may also limit logins",
		},
		{
			"ssh://guest@vm1",
			errors.New("Cannot connect to the Docker daemon at http://docker.example.com. Is the docker daemon running?"),
			"cannot connect to the miniswarm daemon at ssh://guest@vm1: it does not run, or that user is not in the group",
		},
		{DefaultHost, fmt.Errorf("%w: %w", errNoResponse, io.EOF), "the daemon did not answer: EOF\nThe connection"},
		{
			DefaultHost,
			errors.New("permission denied while trying to connect to the Docker daemon socket at unix:///a: " +
				`Get "http://%2Fa/services/web": dial unix /a: connect: permission denied`),
			"cannot connect to the miniswarm daemon at unix:///a: permission denied\nOnly root",
		},
		{
			"vm1",
			errors.New("Cannot connect to the Docker daemon at tcp://vm1:2375."),
			"Cannot connect to the Docker daemon at tcp://vm1:2375.\nCheck the address",
		},
	} {
		if got := WithAdvice(c.err, c.host).Error(); !strings.HasPrefix(got, c.want) {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
	if got := WithAdvice(io.EOF, DefaultHost); got.Error() != "EOF" {
		t.Errorf("the end of a file got advice: %q", got)
	}
}

func TestOnlyAChangeNeedsChecking(t *testing.T) {
	reset := &net.OpError{Op: "read", Err: errors.New("connection reset by peer")}
	for _, c := range []struct {
		err  error
		want bool
	}{
		{reset, false},
		{markChange(http.MethodGet, "/metrics", reset), false},
		{markChange(http.MethodPost, "/miniswarm/rejoin", reset), true},
		{markChange(http.MethodPost, "/miniswarm/check", reset), false},
		{markChange(http.MethodPost, "/v1.51/miniswarm/plan", reset), false},
		{&url.Error{Op: "Get", Err: reset}, false},
		{&url.Error{Op: "Delete", Err: reset}, true},
	} {
		if got := WithAdvice(c.err, DefaultHost).Error(); strings.Contains(got, "check its result") != c.want {
			t.Errorf("%T: got %q", c.err, got)
		}
	}
}
