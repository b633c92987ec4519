package restriction

import (
	"maps"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

const (
	allow, password = cluster.LabelDomainAllow, cluster.LabelDomainPassword
	office          = "10.0.0.0/16"
)

type objects = []cluster.Object

func snapshotOf(all ...cluster.Object) *cluster.Snapshot {
	state := cluster.NewState()
	for _, o := range all {
		state.Restore(o)
	}
	return state.Snapshot()
}

// service returns a service of a stack with these domains, and with further labels and their values.
func service(stack, domains string, labels ...string) *cluster.Service {
	s := &cluster.Service{}
	s.ID, s.Spec.Name = stack+"_"+domains, stack+"_"+domains
	s.Spec.Labels = map[string]string{cluster.LabelStack: stack, cluster.LabelDomain: domains}
	for i := 0; i < len(labels); i += 2 {
		s.Spec.Labels[labels[i]] = labels[i+1]
	}
	return s
}

// byKey records that a deploy key has set the restrictions.
func byKey(s *cluster.Service) *cluster.Service {
	s.GuardAuthors = cluster.GuardAuthors{allow: cluster.GuardByKey, password: cluster.GuardByKey}
	return s
}

func secret(stack, name string) *cluster.Secret {
	s := &cluster.Secret{}
	s.ID, s.Spec.Annotations = name, swarm.Annotations{Name: name, Labels: map[string]string{cluster.LabelStack: stack}}
	return s
}

func TestWhoOwnsARestriction(t *testing.T) {
	snap := snapshotOf(secret("shop", "shop_users"), secret("", "staff"))
	for name, c := range map[string]struct {
		service *cluster.Service
		want    string // the labels that an administrator owns
	}{
		"no service":                 {nil, ""},
		"no restriction":             {service("shop", "a.test"), ""},
		"no record":                  {service("shop", "a.test", allow, office, password, "users"), password + allow},
		"a key's":                    {byKey(service("shop", "a.test", allow, office, password, "users")), ""},
		"a secret outside the stack": {byKey(service("shop", "a.test", allow, office, password, "staff")), password},
		"a secret that comes later":  {byKey(service("shop", "a.test", password, "new")), ""},
	} {
		got := ""
		for _, label := range domain.Restrictions {
			if ByAdministrator(snap, c.service, label) {
				got += label
			}
		}
		if got != c.want || Protected(snap, c.service) != (c.want != "") {
			t.Errorf("%s: an administrator owns %q, want %q", name, got, c.want)
		}
	}
}

func TestOnlyAnAdministratorsValueIsPinned(t *testing.T) {
	earlier, present := map[string]string{allow: "10.0.0.1"}, service("shop", "a.test", allow, office)
	if got := Pinned(snapshotOf(), present, earlier); !maps.Equal(got, map[string]string{allow: office}) {
		t.Errorf("an administrator's value becomes %v", got)
	}
	if got := Pinned(snapshotOf(), byKey(present), earlier); !maps.Equal(got, map[string]string{allow: "10.0.0.1"}) {
		t.Errorf("a key's value becomes %v", got)
	}
}

func TestClaimedAndAbandonedRoutes(t *testing.T) {
	const redirect = cluster.LabelDomainRedirect
	protected := service("shop", "a.test:80,b.test", allow, office)
	redirecting := service("shop", "a.test", redirect, "www.a.test")
	for name, c := range map[string]struct {
		old, next          *cluster.Service
		claimed, abandoned string
	}{
		"a new service":     {nil, redirecting, "a.test,www.a.test", ""},
		"a new redirect":    {service("shop", "a.test"), redirecting, "www.a.test", ""},
		"the same redirect": {redirecting, redirecting, "", ""},
		"another port":      {protected, service("shop", "a.test:81,b.test"), "", ""},
		"another name":      {protected, service("shop", "a.test,c.test"), "c.test", "b.test"},
		"an open name":      {service("shop", "b.test"), service("shop", "c.test"), "c.test", ""},
		"a key's name":      {byKey(service("shop", "b.test", allow, office)), service("shop", "c.test"), "c.test", ""},
	} {
		claimed, abandoned := domain.Format(NewClaims(c.old, c.next)), domain.Format(Abandoned(snapshotOf(), c.old, c.next))
		if claimed != c.claimed || abandoned != c.abandoned {
			t.Errorf("%s: claims %q and abandons %q, want %q and %q", name, claimed, abandoned, c.claimed, c.abandoned)
		}
	}
	if got := Abandoned(snapshotOf(), protected, nil); len(got) != 2 {
		t.Errorf("a removal abandons %v", got)
	}
}

func TestWeakened(t *testing.T) {
	snap := snapshotOf(secret("shop", "shop_users"), secret("blog", "blog_users"))
	shop := func(labels ...string) *cluster.Service { return service("shop", "a.test", labels...) }
	for name, c := range map[string]struct {
		from, to *cluster.Service
		want     string
	}{
		"no service":               {nil, shop(), ""},
		"a key's restriction":      {byKey(shop(allow, office)), shop(), ""},
		"dropped":                  {shop(allow, office), shop(), allow},
		"kept":                     {shop(allow, office, password, "users"), shop(allow, office, password, "users"), ""},
		"kept as a key's":          {shop(allow, office), byKey(shop(allow, office)), allow},
		"a wider allowlist":        {shop(allow, office), shop(allow, "10.0.0.0/8"), allow},
		"a narrower allowlist":     {shop(allow, office), shop(allow, "10.0.1.0/24"), ""},
		"basic auth in addition":   {shop(allow, office), shop(allow, office, password, "users"), ""},
		"another secret":           {shop(password, "users"), shop(password, "guests"), password},
		"another stack's namesake": {shop(password, "users"), service("blog", "a.test", password, "users"), password},
	} {
		if got := Weakened(snap, c.from, c.to); got != c.want {
			t.Errorf("%s: %q is weakened, want %q", name, got, c.want)
		}
	}
}
