package names

import "testing"

func TestNameFollowsReplicasToAnotherNetwork(t *testing.T) {
	on := func(name string, tasks, rank int) []Service {
		return []Service{{Name: name, Aliases: []string{"DB"}, Tasks: make([]Task, tasks), PartialRank: rank}}
	}
	for _, c := range []struct {
		name          string
		first, second []Service
		want          string
	}{
		{"no update", on("a", 2, 0), on("a", 2, 0), "first"},
		{"no replica has arrived", on("a", 0, 1), on("a", 2, 0), "second"},
		{"few have left", on("a", 9, 2), on("a", 1, 1), "first"},
		{"half have left", on("a", 1, 2), on("a", 1, 1), "second"},
		{"another service has the alias", on("a", 0, 1), on("b", 2, 0), "first"},
	} {
		x := newIndex(Table{Networks: []Network{{ID: "first", Services: c.first}, {ID: "second", Services: c.second}}})
		if got := x.chooseNetwork(Client{Networks: []string{"first", "second"}}, "db").Networks[0]; got != c.want {
			t.Errorf("%s: the %s network counts", c.name, got)
		}
	}
}
