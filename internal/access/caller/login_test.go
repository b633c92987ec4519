package caller

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestLogin(t *testing.T) {
	id, own := strings.Repeat("0123456789abcdef", 4), strings.Repeat("f", 64)
	const host, inner = "Name:\tsh\nNSpid:\t7\nNSpgid:\t7\n", "Name:\tsh\nNSpid:\t7\t1\nNSpgid:\t7\t1\n"
	for name, c := range map[string]struct{ loginUID, groups, status, want string }{
		"sudo":                     {"1000", "0::/user.slice/session-3.scope", host, "user1000"},
		"a unit of systemd":        {noLogin, "0::/system.slice/ci.service", host, "user0"},
		"a kernel without audit":   {"", "0::/", host, "user0"},
		"a container":              {"1000", "0::/system.slice/docker-" + id + ".scope", inner, "container 0123456789ab"},
		"with the host's pids":     {"1000", "4:memory:/docker/" + id, host, "container 0123456789ab"},
		"of another engine":        {"1000", "0::/lxc.payload.web", inner, "a container"},
		"in the daemon's own":      {"1000", "0::/docker/" + own, host, "user1000"},
		"a process that has ended": {"", "", "", "uid 0"},
	} {
		proc := fstest.MapFS{
			"7/loginuid": {Data: []byte(c.loginUID)}, "7/cgroup": {Data: []byte(c.groups)},
			"7/status": {Data: []byte(c.status)}, "self/cgroup": {Data: []byte("0::/docker/" + own)},
		}
		if got := login(proc, 7, 0, func(uid string) string { return "user" + uid }); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
