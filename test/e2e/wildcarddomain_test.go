package e2e

import (
	"crypto/x509"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

func TestWildcardDomain(t *testing.T) {
	c := ownCluster(t, "wildcard", lab.Options{Nodes: 1})
	c.createCluster(t)
	for name, domain := range map[string]string{"tenants": "*.shop.test:8000", "blog": "blog.shop.test:8000"} {
		c.miniswarm(t, "vm1", "service", "create", "--name", name, "--domain", domain, "--domain-log", c.witness+":1")
	}
	c.miniswarm(t, "vm1", "service", "update", "--image", c.witness+":2", "tenants")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(c.miniswarm(t, "vm1", "domain", "ca")))
	address := netip.AddrPortFrom(c.hosts[0].Addr, 443).String()
	for _, name := range []string{"ann.shop.test", "blog.shop.test"} {
		eventually(t, name+" responds", stepTimeout, func() error {
			_, err := newDomainClient(t, name, address, roots, notKept).get()
			return err
		})
	}
	for name, replica := range map[string]string{
		"*.shop.test": " tenants.1.", "ann.shop.test": " tenants.1.", "blog.shop.test": " blog.1.",
	} {
		eventually(t, "the log of "+name+" has the request", stepTimeout, func() error {
			out, err := c.tryMiniswarm(t, "vm1", "domain", "logs", name)
			if err == nil && !strings.Contains(out, replica) {
				err = fmt.Errorf("it has %q", out)
			}
			return err
		})
	}
	if list := c.miniswarm(t, "vm1", "domain", "ls"); !strings.Contains(list, "*.shop.test") {
		t.Errorf("the list is %s", list)
	}
}
