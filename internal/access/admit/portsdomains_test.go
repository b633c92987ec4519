package admit

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

const (
	domainField = "Labels[" + cluster.LabelDomain + "]"
	portField   = "EndpointSpec.Ports[0].PublishedPort"
)

func onHost(number uint32) edit {
	return publishes(swarm.PortConfig{PublishedPort: number, PublishMode: swarm.PortConfigPublishModeHost})
}

func redirects(names string) edit { return label(cluster.LabelDomainRedirect, names) }

func TestWhichPortsAKeyMayPublish(t *testing.T) {
	udp := publishes(swarm.PortConfig{PublishedPort: 9000, Protocol: swarm.PortConfigProtocolUDP})
	had := func(e edit) objects { return objects{released(db(e))} }
	writes{
		"granted":                    {nil, web(port(8080)), allowed},
		"the same in host mode":      {nil, web(onHost(8080)), "EndpointSpec.Ports[0].PublishMode"},
		"another service has had it": {had(port(9000)), web(port(9000)), allowed},
		"another number":             {had(port(9000)), web(port(9001)), portField},
		"another protocol":           {had(port(9000)), web(udp), portField},
		"it was in host mode":        {had(onHost(9000)), web(port(9000)), portField},
		"keeping an assigned port":   {objects{web(port(0))}, web(port(0), replicas(2)), allowed},
		"adding an assigned port":    {had(port(0)), web(port(0)), portField},
	}.check(t)
}

func TestWhichDomainsAKeyMayClaim(t *testing.T) {
	const isNew = domainField + ": is new to stack"
	failed := with(released(db(serves("*.old.test"))), func(r *cluster.Release) { r.State = cluster.ReleaseFailed })
	writes{
		"granted":                 {nil, web(serves("shop.test")), allowed},
		"a path below it":         {nil, web(serves("shop.test/api")), allowed},
		"a name below a wildcard": {nil, web(serves("a.apps.test")), allowed},
		"another name":            {nil, web(serves("bank.test")), isNew},
		"a redirect from it": {
			nil, web(serves("shop.test"), redirects("bank.test")), "Labels[" + cluster.LabelDomainRedirect + "]",
		},
		"its path of a shared name": {objects{blog(serves("shared.test"))}, web(serves("shared.test/shop")), allowed},
		"a longer path there":       {objects{blog(serves("shared.test"))}, web(serves("shared.test/shop/a")), isNew},
		"another stack's wildcard": {
			objects{blog(serves("*.apps.test"))}, web(serves("a.apps.test")), domainField + ": would take",
		},
		"a wildcard that it holds": {objects{released(db(serves("*.old.test")))}, web(serves("*.old.test")), allowed},
		"one of a failed release":  {objects{failed}, web(serves("*.old.test")), isNew},
	}.check(t)
}

func TestAWildcardSharesNoOriginWithRestrictedPages(t *testing.T) {
	wildcard, restricted := web(serves("*.apps.test")), allows(office)
	writes{
		"a restricted path": {
			objects{blog(serves("a.apps.test/admin"), restricted)}, wildcard, domainField + ": other paths",
		},
		"an open path":        {objects{blog(serves("a.apps.test/admin"))}, wildcard, allowed},
		"a whole name":        {objects{blog(serves("a.apps.test"), restricted)}, wildcard, allowed},
		"a path of the stack": {objects{db(serves("a.apps.test/admin"), restricted)}, wildcard, allowed},
	}.check(t)
}

func TestACertificateNeedsTheWholeName(t *testing.T) {
	certificate := label(settings.DomainCertificate.Label, "certificate")
	writes{
		"the whole name": {nil, web(serves("shop.test"), certificate), allowed},
		"a path": {
			nil, web(serves("shared.test/shop"), certificate), "Labels[" + settings.DomainCertificate.Label + "]",
		},
	}.check(t)
}
