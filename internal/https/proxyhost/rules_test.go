package proxyhost

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// TestAProxyWithoutRulesGetsNoReplicaOfARestrictedDomain reads each table as the proxy of commit 7eaade2a does.
func TestAProxyWithoutRulesGetsNoReplicaOfARestrictedDomain(t *testing.T) {
	root, admin := []cluster.Domain{{Name: "a.test"}}, []cluster.Domain{{Name: "a.test", Path: "/admin"}}
	open := protocol.MeshService{Domains: root, Backends: []protocol.Backend{{Addr: "10.0.0.1", ExposedPort: 80}}}
	stale, restricted := open, protocol.MeshService{Domains: admin, Guarded: true}
	stale.Domains, restricted.Backends = admin, []protocol.Backend{{Addr: "10.0.0.2", GuardedPorts: []uint16{80}}}
	rules := []protocol.DomainRules{{ServiceID: "s", Domains: admin, Logins: map[string]string{"ann": "hash"}}}
	for name, c := range map[string]struct {
		services []protocol.MeshService
		rules    []protocol.DomainRules
	}{
		"routes and rules":                {[]protocol.MeshService{open, restricted}, rules},
		"the rules have not come":         {[]protocol.MeshService{open, restricted}, nil},
		"saved routes without the guard":  {[]protocol.MeshService{open, stale}, rules},
		"saved routes without the domain": {[]protocol.MeshService{open}, rules},
	} {
		var table table
		table.setRoutes(routesOf(c.services, nil))
		table.updateCertificates(&protocol.Sites{Complete: true, PutRules: c.rules})
		var old struct {
			Routes []struct {
				Path     string
				Replicas []struct{ Addr string }
			}
		}
		text, _ := json.Marshal(table.forProxies())
		if err := json.Unmarshal(text, &old); err != nil || fmt.Sprint(old) != "{[{ [{10.0.0.1:80}]} {/admin []}]}" {
			t.Errorf("%s: %v %v", name, old, err)
		}
	}
}

func TestRulesOutliveTheDaemonUntilTheLeaderRemovesThem(t *testing.T) {
	m := newMachine(t)
	m.startDaemon("1")
	m.serve("a")
	closed := protocol.DomainRules{ServiceID: "s", Domains: []cluster.Domain{{Name: "example.com"}}, Closed: true}
	m.sendCertificates(protocol.Sites{PutRules: []protocol.DomainRules{closed}})
	m.check(1)
	m.startDaemon("2")
	m.route(m.service("b"))
	if got, err := post(m.client(false)); err != nil || got == "a" || got == "b" {
		t.Errorf("got %q, %v", got, err)
	}
	m.sendCertificates(protocol.Sites{RemoveRules: []string{"s"}})
	m.check(2)
	m.expect("b")
}
