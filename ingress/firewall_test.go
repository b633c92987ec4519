package ingress

import (
	"strings"
	"testing"
)

const acceptRuleOf06 = "-m connmark --mark 0x6d000000/0xff000000 -m comment --comment miniswarm -j ACCEPT"

func TestJumpIsBeforeDockersRules(t *testing.T) {
	const (
		user    = "-j DOCKER-USER"
		stage   = "-j DOCKER-ISOLATION-STAGE-1"
		another = "-s 192.0.2.0/24 -j DROP"
		advised = "-m connmark --mark 0x6d000000/0xff000000 -j ACCEPT"
	)
	short := strings.NewReplacer(" FORWARD", "", meshJump, "jump", acceptRuleOf06, "old", advised, "advised", "\n", ";")
	for _, tc := range []struct {
		name  string
		ipv6  bool
		rules []string
		want  string
	}{
		{"an empty chain", false, nil, "-I 1 jump;"},
		{"no rules of Docker", false, []string{another}, "-I 2 jump;"},
		{"no rules of Docker for IPv6", true, []string{another}, "-I 1 jump;"},
		{"Docker alone", false, []string{user, stage, "-o docker0 -j DOCKER"}, "-I 1 jump;"},
		{"what others have put first stays first", false, []string{another, user, stage}, "-I 2 jump;"},
		{"in place", false, []string{another, meshJump, user, stage}, ""},
		{"Docker has moved its jump", false, []string{user, meshJump, stage}, "-D jump;-I 1 jump;"},
		{"Docker 28", false, []string{"-j DOCKER-FORWARD", meshJump}, "-D jump;-I 1 jump;"},
		{"upgrade", false, []string{another, acceptRuleOf06, another, user}, "-D old;-I 2 jump;"},
		{"second upgrade", false, []string{meshJump, acceptRuleOf06, user}, "-D jump;-D old;-I 1 jump;"},
		{"the advice of 0.6", false, []string{advised, another, meshJump, user}, "-D advised;-D jump;-I 1 jump;"},
	} {
		f := firewall{ipv6: tc.ipv6}
		if got := short.Replace(f.jumpChanges(tc.rules)); got != tc.want {
			t.Errorf("%s: changes %q, want %q", tc.name, got, tc.want)
		}
	}
}
