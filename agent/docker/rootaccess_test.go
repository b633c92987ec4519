package docker

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
)

func TestLimitedRoot(t *testing.T) {
	for _, c := range []struct {
		user, drop, add string
		want            bool
	}{
		{"", "ALL", "CAP_CHOWN CAP_SETUID", true},
		{"0:0", "dac_override", "", true},
		{"root", "ALL", "CAP_DAC_OVERRIDE", false},
		{"", "CAP_NET_RAW", "", false},
		{"2999", "ALL", "", false},
	} {
		host := &container.HostConfig{CapDrop: strings.Fields(c.drop), CapAdd: strings.Fields(c.add)}
		if isLimitedRoot(c.user, host) != c.want {
			t.Errorf("wrong result for %+v", c)
		}
	}
}
