package admit

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
)

func overlay(name string, options labels) *cluster.Network {
	n := &cluster.Network{}
	n.ID, n.Spec.Annotations = name, named(name)
	n.Spec.DriverConfiguration = &swarm.Driver{Name: specs.DriverOverlay, Options: options}
	return n
}

func predefined(name string) *cluster.Network {
	return with(specs.PredefinedNetwork(name), func(n *cluster.Network) { n.ID = name })
}

func joins(network string, aliases ...string) edit {
	return func(s *cluster.Service) {
		s.Spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: network, Aliases: aliases}}
	}
}

func TestWhichNetworksAKeyMayWrite(t *testing.T) {
	const refused = "DriverConfiguration.Options[mtu]: " + deployOnce
	plain, special := overlay("shop_net", nil), overlay("shop_net", labels{"mtu": "1"})
	writes{
		"encrypted":        {nil, overlay("shop_net", labels{"encrypted": ""}), allowed},
		"another option":   {nil, special, refused},
		"the same, later":  {objects{plain}, special, refused},
		"the network none": {nil, predefined("none"), allowed},
		"the host's":       {nil, predefined("host"), "TaskTemplate.Networks.Target"},
	}.check(t)
	transactions{"removing an administrator's": {objects{special}, removes(special), allowed}}.check(t)
}

func TestWhichNetworksAServiceMayJoin(t *testing.T) {
	const refused, alias = "TaskTemplate.Networks[0].Target", "TaskTemplate.Networks[0].Aliases"
	own, guest := overlay("shop_net", nil), blog(joins("shop_net", "auth"))
	local := with(overlay("shop_net", nil), func(n *cluster.Network) { n.Spec.DriverConfiguration.Name = "macvlan" })
	ingress := with(overlay("shop_net", nil), func(n *cluster.Network) { n.Spec.Ingress = true })
	writes{
		"its own":         {objects{own}, web(joins("shop_net")), allowed},
		"none":            {objects{predefined("none")}, web(joins("none")), allowed},
		"another stack's": {objects{overlay("blog_net", nil)}, web(joins("blog_net")), refused},
		"an unknown one":  {nil, web(joins("shop_net")), refused},
		"a local one":     {objects{local}, web(joins("shop_net")), refused},
		"ingress":         {objects{ingress}, web(joins("shop_net")), refused},

		"any alias without guests": {objects{own, blog()}, web(joins("shop_net", "blog_web", "bank.test")), allowed},
		"a new alias with a guest": {objects{own, guest}, web(joins("shop_net", "www")), allowed},
		"the guest's alias":        {objects{own, guest}, web(joins("shop_net", "AUTH")), alias},
		"a host outside":           {objects{own, guest}, web(joins("shop_net", "bank.test")), alias},
	}.check(t)
}

func TestHostnamesOnTheIngressNetwork(t *testing.T) {
	hostname := func(name string) edit { return inContainer(func(c *swarm.ContainerSpec) { c.Hostname = name }) }
	published := func(name string) *cluster.Service { return web(port(8080), hostname(name)) }
	writes{
		"no name":                    {nil, published(""), allowed},
		"not on that network":        {nil, web(hostname("db")), allowed},
		"with a port":                {nil, published("db"), "Hostname"},
		"with a domain":              {nil, web(serves("shop.test"), hostname("db")), "Hostname"},
		"the stack has had it":       {objects{released(published("db"))}, published("db"), allowed},
		"with the stack's prefix":    {nil, published("shop-db"), allowed},
		"another stack has it":       {objects{blog(hostname("shop-db"))}, published("shop-db"), "Hostname"},
		"a dotted name, made public": {objects{web(hostname("shop-a.test"))}, published("shop-a.test"), "Hostname"},
	}.check(t)
}
