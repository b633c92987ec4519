package names

import (
	"fmt"
	"net/netip"
	"testing"
)

func TestAliasHasTheTasksThatWereStartedWithIt(t *testing.T) {
	x := newIndex(Table{Networks: []Network{{ID: "n", Services: []Service{{
		Name:    "web",
		Aliases: []string{"new", "old", "WEB"},
		Tasks: []Task{
			{Addr: netip.MustParseAddr("10.0.1.1"), Lacks: []string{"new"}},
			{Addr: netip.MustParseAddr("10.0.1.2"), Lacks: []string{"old"}},
		},
	}}}}})
	for name, want := range map[string]string{
		"web": "[10.0.1.1 10.0.1.2]", "old": "[10.0.1.1]", "tasks.new": "[10.0.1.2]",
	} {
		if got, _ := x.lookup(Client{Networks: []string{"n"}}, name); fmt.Sprint(got) != want {
			t.Errorf("%s has %v, want %s", name, got, want)
		}
	}
}

func TestAListedTaskIsNotBehindTheServicesName(t *testing.T) {
	x := newIndex(Table{Networks: []Network{{ID: "n", Services: []Service{{Name: "web", Tasks: []Task{
		{Addr: netip.MustParseAddr("10.0.1.1")},
		{Addr: netip.MustParseAddr("10.0.1.2"), Names: []string{"web.2"}, OnlyListed: true},
	}}}}}})
	for name, want := range map[string]string{
		"web": "[10.0.1.1]", "tasks.web": "[10.0.1.1 10.0.1.2]", "web.2": "[10.0.1.2]",
	} {
		if got, _ := x.lookup(Client{Networks: []string{"n"}}, name); fmt.Sprint(got) != want {
			t.Errorf("%s has %v, want %s", name, got, want)
		}
	}
}
