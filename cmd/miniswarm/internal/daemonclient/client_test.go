package daemonclient

import (
	"errors"
	"strings"
	"testing"
)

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
	} {
		if got := WithAdvice(c.err, c.host).Error(); !strings.HasPrefix(got, c.want) {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
