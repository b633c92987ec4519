package names

import (
	"fmt"
	"net/netip"
	"testing"
)

func TestPeersResolveAMemberToItsOwnAddress(t *testing.T) {
	member := func(name, vip string, tasks ...Task) Service {
		return Service{Name: name, VIP: addr(vip), Member: Member{addr(vip).Next(), "redis", "store"}, Tasks: tasks}
	}
	x := newIndex(Table{Networks: []Network{{
		ID: "net", Name: "back", Subnet: netip.MustParsePrefix("10.0.1.0/24"), Subnet6: netip.MustParsePrefix("fd01::/64"),
		Services: []Service{
			member("up", "10.0.1.2", Task{Names: []string{"up.1"}, Addr: addr("10.0.1.3")}),
			member("down", "10.0.1.4"),
			member("displaced", "10.0.1.6"),
			{Name: "web", VIP: addr("10.0.1.8"), Tasks: []Task{{Names: []string{"web.1"}, Addr: addr("10.0.1.7")}}},
		},
	}}})
	for service, want := range map[string]string{"down": "[10.0.1.3]", "web": "[10.0.1.2]"} {
		got, _ := x.resolve(Client{Networks: []string{"net"}, Service: service, Repository: "built"}, "up")
		if fmt.Sprint(got) != want {
			t.Errorf("%s, with its own image, resolves a member to %v, want %s", service, got, want)
		}
	}
	both := func(a string) string { return fmt.Sprint(a, " ", x.zones["net"].subnets.To6(addr(a))) }
	for _, c := range []struct{ repository, name, want string }{
		{"redis", "up", "10.0.1.3"},
		{"redis", "up.back", "10.0.1.3"},
		{"redis", "down", both("10.0.1.5")},
		{"redis", "tasks.down", ""},
		{"redis", "displaced", both("10.0.1.6")},
		{"redis", "web", "10.0.1.8"},
		{"nginx", "up", "10.0.1.2"},
		{"nginx", "down", both("10.0.1.4")},
		{"", "up", "10.0.1.2"},
	} {
		got, _ := x.resolve(Client{Networks: []string{"net"}, Repository: c.repository}, c.name)
		if fmt.Sprint(got) != "["+c.want+"]" {
			t.Errorf("%q resolves %s to %v, want %s", c.repository, c.name, got, c.want)
		}
	}
}
