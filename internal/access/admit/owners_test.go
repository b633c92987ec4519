package admit

import (
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestAKeyChangesOnlyItsStacks(t *testing.T) {
	writes{
		"its service":             {objects{blog()}, web(), allowed},
		"another stack's service": {nil, blog(), stackField + ": check the stack's name"},
		"a service of no stack":   {nil, service("web"), stackField + ": not part of a stack"},
		"taking a service":        {objects{blog()}, blog(inStack("shop")), stackField},
		"giving one away":         {objects{web()}, web(inStack("blog")), stackField + ": cannot be moved"},
		"its release":             {nil, released(web()), allowed},
		"another stack's release": {nil, released(blog()), stackField + ": stack blog: key ci"},
		"a node":                  {nil, manager("w"), stackField},
		"the cluster":             {nil, owning(nil), stackField},
	}.check(t)
	transactions{
		"removing its service":  {objects{web()}, removes(web()), allowed},
		"removing another":      {objects{blog()}, removes(blog()), stackField},
		"removing what is gone": {nil, removes(blog()), allowed},
	}.check(t)
}

func TestWhichNamesAKeyMayTake(t *testing.T) {
	plain := service("web", inStack("shop"))
	plainSecret := func(id string) *cluster.Secret {
		return with(secret("token"), func(s *cluster.Secret) { s.ID, s.Spec.Labels[cluster.LabelStack] = id, "shop" })
	}
	renamed := func(name string) *cluster.Service { return web(func(s *cluster.Service) { s.Spec.Name = name }) }
	writes{
		"without the stack's prefix":    {nil, plain, "Name: does not begin"},
		"the stack has had it":          {objects{released(plain)}, plain, allowed},
		"the next version of a secret":  {objects{plainSecret("1")}, plainSecret("2"), allowed},
		"a rename":                      {objects{web()}, renamed("shop_www"), allowed},
		"a rename without the prefix":   {objects{web()}, renamed("www"), "Name"},
		"like one of a longer stack":    {objects{blog(inStack("shop_eu"))}, service("shop_eu_web"), "Name: stack shop_eu"},
		"like one of the same in caps":  {objects{blog(inStack("SHOP"))}, web(), "Name: stack SHOP"},
		"beside a stack of that prefix": {objects{blog(inStack("shop_eu"))}, web(), allowed},
	}.check(t)
}

func TestStackFor(t *testing.T) {
	for _, stacks := range [][]string{{"other", "shop", "shop_eu"}, {"other", "shop_eu", "shop"}} {
		for name, want := range map[string]string{"web": "other", "shop_web": "shop", "shop_eu_web": "shop_eu"} {
			if got := StackFor(&cluster.Grant{Stacks: stacks}, name); got != want {
				t.Errorf("of %q, %s is in %q, want %q", stacks, name, got, want)
			}
		}
	}
}

// The port stands for everything that an administrator can deploy for a stack once.
func TestWhatAStackHasUsed(t *testing.T) {
	const refused = portField
	next := web(port(9000))
	writes{
		"a service":                       {objects{db(port(9000))}, next, allowed},
		"a previous spec":                 {objects{db(previously(db(port(9000))))}, next, allowed},
		"a release":                       {objects{released(db(port(9000)))}, next, allowed},
		"none of them has it":             {objects{db(previously(db())), released(db())}, next, refused},
		"another stack's service":         {objects{blog(port(9000))}, next, refused},
		"another stack's release":         {objects{released(blog(port(9000)))}, next, refused},
		"a spec from before it came here": {objects{db(previously(blog(port(9000))))}, next, refused},
	}.check(t)
}
