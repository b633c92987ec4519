package names

import (
	"fmt"
	"testing"
)

func TestOwnStackWins(t *testing.T) {
	service := func(name, vip string, aliases ...string) Service {
		return Service{Name: name, Aliases: aliases, VIP: addr(vip), Tasks: []Task{{Addr: addr(vip).Next()}}}
	}
	x := newIndex(Table{Networks: []Network{
		{ID: "shared", Name: "aaa", Services: []Service{
			service("x1_db", "10.0.1.10", "db"), service("x2_db", "10.0.1.20", "db"),
			service("x2_cache", "10.0.1.30", "store", "cache"), service("x2_mail", "10.0.1.40", "mail"),
		}},
		{ID: "own", Name: "x1_default", Services: []Service{
			service("x1_redis", "10.0.2.10", "store", "redis"),
			service("x1_web", "10.0.2.20", "web"), service("x1_canary", "10.0.2.30", "web", "canary"),
		}},
	}})
	for _, c := range [][3]string{
		{"x1", "db", "[10.0.1.10]"}, {"X2", "db", "[10.0.1.20]"}, {"x1", "tasks.db", "[10.0.1.11]"},
		{"x1", "store", "[10.0.2.10]"}, {"x1", "mail", "[10.0.1.40]"}, {"x1", "x2_db", "[10.0.1.20]"},
		{"x1", "web", "[10.0.2.20 10.0.2.30]"}, {"", "db", "[10.0.1.10 10.0.1.20]"},
	} {
		got, _ := x.resolve(Client{Networks: []string{"shared", "own"}, Stack: c[0]}, c[1])
		if fmt.Sprint(got) != c[2] {
			t.Errorf("%s in stack %q has %v, want %s", c[1], c[0], got, c[2])
		}
	}
}

func TestASharedAliasSkipsServicesWithoutTasks(t *testing.T) {
	x := newIndex(Table{Networks: []Network{{ID: "net", Services: []Service{
		{Name: "migrate", Aliases: []string{"app", "step"}, VIP: addr("10.0.1.10")},
		{Name: "web", Aliases: []string{"app"}, VIP: addr("10.0.1.20"), Tasks: []Task{{Addr: addr("10.0.1.21")}}},
	}}}})
	for name, want := range map[string]string{"app": "[10.0.1.20]", "step": "[10.0.1.10]"} {
		if got, _ := x.resolve(Client{Networks: []string{"net"}}, name); fmt.Sprint(got) != want {
			t.Errorf("%s has %v, want %s", name, got, want)
		}
	}
}
