package e2e

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/testkit/bindtest"
	"github.com/miniswarm/miniswarm/internal/testkit/pebbletest"
)

// TestDNSChallenge issues and renews a name and its wildcard with port 80 closed, split DNS and a killed leader.
func TestDNSChallenge(t *testing.T) {
	const name, worker = "shop.example", "vm4"
	c := &domainLab{testCluster: ownCluster(t, "acmedns", lab.Options{Nodes: 4})}
	c.managers, c.workers = []string{"vm1"}, []string{"vm2", "vm3", worker}
	// The nodes' resolver knows neither the zone nor its TXT records, and has another address for each name.
	c.onAllHosts(t, "echo nameserver "+c.dnsServer(t, c.MachineAddr().String())+" >/etc/resolv.conf; "+
		"iptables -t mangle -I PREROUTING -p tcp --dport 80 -j DROP")
	c.createCluster(t)
	c.miniswarm(t, "vm1", "node", "promote", "vm2", "vm3")
	c.managers, c.workers = []string{"vm1", "vm2", "vm3"}, []string{worker}
	c.waitReachable(t, 3)
	bind := bindtest.Start(t, bindtest.Options{
		Addr: c.MachineAddr(), Zones: map[string]string{name: "_acme-challenge TXT foreign"},
	})
	waitValues := func(ours int) {
		t.Helper()
		// A name and its wildcard wait for the TTL of their record.
		eventually(t, fmt.Sprint("the record has ", ours, " values of the cluster"), time.Minute+stepTimeout, func() error {
			if got := bind.TXT(t, "_acme-challenge."+name); len(got) != ours+1 || !slices.Contains(got, "foreign") {
				return fmt.Errorf("it has %q", got)
			}
			return nil
		})
	}
	ca := pebbletest.Start(t, pebbletest.Options{
		Addr: c.MachineAddr(), HTTPPort: 80, Lifetime: 15 * time.Minute, DNS: bind.Addr.String(),
	})
	var renewing atomic.Bool
	killed, mayRenew := make(chan struct{}), make(chan struct{})
	hold := func(until chan struct{}) (waited bool) {
		select {
		case <-until:
			return false
		default:
		}
		select {
		case <-until:
		case <-t.Context().Done():
		}
		return true
	}
	ca.Intercept(func(w http.ResponseWriter, r *http.Request, pebble http.Handler) {
		switch asks := strings.HasPrefix(r.URL.Path, pebbletest.RenewalInfo); {
		case asks && renewing.Load():
			pebbletest.Suggest(w, time.Now().Add(time.Hour))
		case asks:
			pebbletest.Suggest(w, time.Now())
		case strings.HasPrefix(r.URL.Path, pebbletest.Challenge) && hold(killed): // the request dies with its leader
		case r.URL.Path == pebbletest.NewOrder && ca.Accepted(pebbletest.NewOrder) >= 2:
			hold(mayRenew)
			pebble.ServeHTTP(w, r)
		default:
			pebble.ServeHTTP(w, r)
		}
	})

	wrong := strings.Replace(bind.Credentials(), bindtest.Key, "d3Jvbmcga2V5IQ==", 1)
	c.miniswarm(t, "vm1", "secret", "create", "dns", fileWith(t, wrong))
	c.expectError(t, "name of a secret", "vm1", "update", "--acme-dns", "rfc2136:"+bindtest.Key)
	expectParts(t, c.runScript(t, "vm1", c.binary+" service create -d --name shop --domain "+name+":8000 --domain '*."+
		name+":8000' "+c.witness+":1 2>&1"), "a wildcard needs the DNS challenge")
	c.miniswarm(t, "vm1", "update", "--acme-directory", ca.Directory, "--acme-root", fileWith(t, ca.Root),
		"--acme-email", "me@shop.example", "--acme-dns", "rfc2136:dns")
	c.waitForOutput(t, "vm1", "domain ls", "secret update dns")
	t.Log(c.runScript(t, "vm1", c.binary+" domain ls 2>&1"))
	c.miniswarm(t, "vm1", "secret", "update", "dns", fileWith(t, bind.Credentials()))

	waitValues(2)
	leader := c.currentLeader(t)
	must(t, c.KillDaemon(t.Context(), leader))
	close(killed)
	waitValues(0)
	must(t, c.StartDaemon(t.Context(), leader))
	roots := ca.Issuers(t)
	exact, wildcard := c.waitPresented(t, name, roots, ""), c.waitPresented(t, "a."+name, roots, "")
	renewing.Store(true)
	close(mayRenew)
	waitValues(2)
	waitValues(0)
	c.waitPresented(t, name, roots, exact)
	c.waitPresented(t, "a."+name, roots, wildcard)
	if orders := ca.Accepted(pebbletest.NewOrder); orders != 4 {
		t.Errorf("%d orders for two certificates and their renewals", orders)
	}

	// The JSON between nodes would have the secret in base64.
	for _, secret := range []string{bindtest.Key, base64.StdEncoding.EncodeToString([]byte(bind.Credentials()))} {
		for _, h := range c.hosts {
			if log, err := os.ReadFile(h.DaemonLog); err != nil || strings.Contains(string(log), secret) {
				t.Errorf("the log of %s has the key, or cannot be read: %v", h.Name, err)
			}
		}
		out, err := exec.Command("grep", "-rlF", secret, filepath.Join(c.Dir(), worker, "miniswarm")).CombinedOutput()
		if err == nil || len(out) > 0 {
			t.Errorf("search for the key on the worker: %v: %s", err, out)
		}
	}
}
