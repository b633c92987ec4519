package e2e

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// The clock of one machine is wrong (F12). Then all machines are off until their certificates have expired (F19). The
// log and doctor name the wrong clock, no container restarts because of it, and every node returns by itself.
func TestClocks(t *testing.T) {
	f := newFaultCluster(t, "clocks", 0)
	f.runScenarios(t, []scenario{
		{"a worker's clock is ahead", f.workerAhead},
		{"the leader's clock is ahead, the next leader's is right", f.leaderAhead},
		{"a machine starts while its clock is behind", f.startsBehind},
		{"a manager starts before its certificate begins", f.startsBeforeCertificate},
		{"certificates expire while machines are off", f.expired},
	})
}

// Clocks are so far ahead that nodes renew their certificates, and are then corrected. Nobody runs a command.
func TestClocksThatWereAhead(t *testing.T) {
	t.Parallel()
	t.Run("one manager", func(t *testing.T) {
		c := ownCluster(t, "ahead1", lab.Options{Nodes: 2, Managers: 1, Cluster: true})
		c.waitAllReady(t)
		c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "w", "--replicas", "8",
			"--publish", "8080:8000", c.witness+":1")
		c.waitRunning(t, "w", 8)
		f := &faultCluster{testCluster: c, ledger: &writeLog{c: c}}
		f.runScenarios(t, []scenario{
			{"the manager runs on, the worker restarts", func(t *testing.T) { f.wasAhead(t, f.managers, f.workers) }},
			{"both were ahead and restart", func(t *testing.T) { f.wasAhead(t, f.nodes(), f.nodes()) }},
		})
	})
	t.Run("three managers", func(t *testing.T) {
		f := newFaultCluster(t, "ahead3", 0)
		f.runScenarios(t, []scenario{
			{"all were ahead and restart", func(t *testing.T) { f.wasAhead(t, f.nodes(), f.nodes()) }},
			{"the leader restarts", func(t *testing.T) {
				leader := []string{f.currentLeader(t)}
				f.wasAhead(t, leader, leader)
			}},
			{"a follower runs on", func(t *testing.T) { f.wasAhead(t, f.others(f.currentLeader(t))[:1], nil) }},
		})
	})
}

// wasAhead sets the clocks of the hosts in ahead past the expiry of their certificates, until they have new ones. The
// daemons in restart are down while the clocks are corrected.
func (f *faultCluster) wasAhead(t *testing.T, ahead, restart []string) {
	var offset time.Duration
	for _, host := range ahead {
		offset = max(offset, time.Until(f.parsedCertificate(t, host).NotAfter).Truncate(day)+10*day)
	}
	f.setClocks(t, offset, ahead...)
	f.waitCertificatesValid(t, offset, ahead)
	onAll(t, restart, func(host string) error { return f.KillDaemon(t.Context(), host) })
	f.setClocks(t, 0, ahead...)
	onAll(t, restart, func(host string) error { return f.StartDaemon(t.Context(), host) })
	f.waitCertificatesValid(t, 0, f.nodes())
	f.waitHealthy(t)
	for _, host := range f.nodes() {
		eventually(t, "the leader gets a report from "+host, stepTimeout, func() error {
			d, err := f.doctor(t, f.currentLeader(t))
			if err != nil {
				return err
			}
			err = d.check(wantFinding{host, "certificate", "ok", ""})
			if err != nil && strings.Contains(err.Error(), "has no remedy") { // a passed check needs none
				return nil
			}
			return err
		})
	}
}

// waitCertificatesValid waits until the hosts' certificates are valid by a clock that is ahead by offset.
func (f *faultCluster) waitCertificatesValid(t *testing.T, offset time.Duration, hosts []string) {
	t.Helper()
	for _, host := range hosts {
		eventually(t, host+" has a valid certificate", stepTimeout, func() error {
			cert := f.parsedCertificate(t, host)
			if at := time.Now().Add(offset); at.Before(cert.NotBefore) || at.After(cert.NotAfter) {
				return fmt.Errorf("it is valid from %s to %s, not at %s", cert.NotBefore, cert.NotAfter, at)
			}
			return nil
		})
	}
}

func (f *faultCluster) parsedCertificate(t *testing.T, host string) *x509.Certificate {
	t.Helper()
	block, _ := pem.Decode([]byte(f.certificate(t, host)))
	if block == nil {
		t.Fatalf("the certificate of %s is not PEM", host)
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	must(t, err)
	return cert
}

const day = 24 * time.Hour

// setClocks sets the clocks of some hosts' daemons.
func (f *faultCluster) setClocks(t *testing.T, ahead time.Duration, hosts ...string) {
	t.Helper()
	for _, host := range hosts {
		must(t, f.SetClock(t.Context(), host, ahead))
	}
}

// workerAhead sets a worker's clock ahead while its daemon runs, and then restarts the daemon.
func (f *faultCluster) workerAhead(t *testing.T) {
	f.expectShortSilenceWithoutEffect(t, f.managers, func() {
		f.setClocks(t, 26*time.Hour, "vm4")
		leader := f.currentLeader(t)
		eventually(t, "the leader's log reports the clock difference", stepTimeout, func() error {
			if !strings.Contains(readFile(t, f.hostNamed(t, leader).DaemonLog),
				"node clock ahead of the leader's") {
				return errors.New("the log does not report it")
			}
			return nil
		})
		eventually(t, "doctor reports the clock difference", stepTimeout, func() error {
			return f.waitForFindings(t, []string{leader}, 2, []wantFinding{
				{"vm4", "clock", "failure", "ahead of the leader's"},
			})
		})
		must(t, f.KillDaemon(t.Context(), "vm4"))
		must(t, f.StartDaemon(t.Context(), "vm4"))
		f.waitNodeState(t, "vm4", "Ready")
		f.setClocks(t, 0, "vm4")
	})
}

// leaderAhead shows that the next leader is not held up by times that a leader with a fast clock has written.
func (f *faultCluster) leaderAhead(t *testing.T) {
	leader := f.currentLeader(t)
	rest := f.others(leader)
	before := f.waitHealthy(t)
	f.setClocks(t, 26*time.Hour, leader)
	eventually(t, "doctor reports the clock differences", stepTimeout, func() error {
		return f.waitForFindings(t, []string{rest[0]}, 2, []wantFinding{
			{"vm4", "clock", "failure", "behind the leader's"},
		})
	})
	f.miniswarm(t, rest[0], "service", "scale", "--detach", "w=9")
	f.waitRunning(t, "w", 9)
	must(t, f.KillDaemon(t.Context(), leader))
	changed := time.Now()
	f.setClocks(t, 0, leader)
	eventually(t, "the next leader accepts a write", stepTimeout, func() error {
		_, err := f.tryMiniswarm(t, rest[0], "service", "scale", "--detach", "w=8")
		return err
	})
	must(t, f.StartDaemon(t.Context(), leader))
	now := f.waitHealthy(t)
	t.Logf("leader killed -> next leader has scaled the service, cluster healthy after %.1f s",
		time.Since(changed).Seconds())
	expectSameContainers(t, replicasOn(before, rest...), now)
}

// startsBehind starts a daemon whose clock is so far behind that the root CA is not valid yet. A machine is in this
// state before it has reached its time server.
func (f *faultCluster) startsBehind(t *testing.T) {
	host := f.others(f.currentLeader(t))[0]
	must(t, f.KillDaemon(t.Context(), host))
	f.setClocks(t, -20*365*day, host)
	must(t, f.StartDaemon(t.Context(), host))
	eventually(t, "the node says that its clock is behind", stepTimeout, func() error {
		info, err := f.swarm(host).Info(t.Context())
		if err == nil && !strings.Contains(info.Swarm.Error, "correct the clock") {
			err = fmt.Errorf("its Swarm error is %q", info.Swarm.Error)
		}
		return err
	})
	d, err := f.doctor(t, host)
	must(t, err)
	must(t, d.check(wantFinding{host, "swarm", "failure", "correct the clock"}))
	set := time.Now()
	f.setClocks(t, 0, host)
	f.waitNodeState(t, host, "Ready")
	f.spreadReplicas(t)
	t.Logf("clock set -> cluster healthy after %.1f s", time.Since(set).Seconds())
	if log := readFile(t, f.hostNamed(t, host).DaemonLog); strings.Count(log, "cannot return to the cluster") != 1 {
		t.Error("the log does not report the failure exactly once")
	}
}

// startsBeforeCertificate starts a manager whose clock is a day behind. It signs a certificate for that time, which
// must stay valid by the right clock.
func (f *faultCluster) startsBeforeCertificate(t *testing.T) {
	hosts := f.others(f.currentLeader(t))[:1]
	host := hosts[0]
	before := f.parsedCertificate(t, host)
	must(t, f.KillDaemon(t.Context(), host))
	f.setClocks(t, -day, host)
	must(t, f.StartDaemon(t.Context(), host))
	f.waitCertificatesValid(t, -day, hosts)
	if after := f.parsedCertificate(t, host); after.NotAfter.Before(before.NotAfter) {
		t.Errorf("the certificate ends at %s instead of %s", after.NotAfter, before.NotAfter)
	}
	d, err := f.doctor(t, host)
	must(t, err)
	must(t, d.check(wantFinding{host, "clock", "failure", "this machine's clock says"}))
	f.setClocks(t, 0, host)
	f.spreadReplicas(t)
}

// expired stops all daemons for longer than the 90 days for which certificates are valid. Two of the three managers
// return first and renew their own certificates. The third manager and the worker return later, and get new
// certificates as members of the cluster.
func (f *faultCluster) expired(t *testing.T) {
	before := f.waitHealthy(t)
	certificates := map[string]string{}
	for _, host := range f.nodes() {
		certificates[host] = f.certificate(t, host)
	}
	onAll(t, f.nodes(), func(host string) error { return f.StopDaemon(t.Context(), host) })
	f.setClocks(t, 100*day, f.nodes()...)
	back := time.Now()
	onAll(t, []string{"vm1", "vm2"}, func(host string) error { return f.StartDaemon(t.Context(), host) })
	eventually(t, "two managers with expired certificates answer requests", stepTimeout, func() error {
		_, err := f.swarm("vm1").NodeList(t.Context(), swarm.NodeListOptions{})
		return err
	})
	t.Logf("two of three managers with expired certificates are back -> they answer: %.1f s",
		time.Since(back).Seconds())
	late := time.Now()
	onAll(t, []string{"vm3", "vm4"}, func(host string) error { return f.StartDaemon(t.Context(), host) })
	for _, host := range f.nodes() {
		eventually(t, host+" has a new certificate", stepTimeout, func() error {
			if f.certificate(t, host) == certificates[host] {
				return errors.New("the certificate is the old one")
			}
			return nil
		})
	}
	t.Logf("a manager and a worker with expired certificates are back -> all have new ones: %.1f s",
		time.Since(late).Seconds())
	now := f.waitHealthy(t)
	t.Logf("all certificates had expired -> cluster healthy after %.1f s", time.Since(back).Seconds())
	down := f.nodesSetDown(t, back.Add(50*day)) // the daemons' clocks are ahead
	var in []string
	for _, host := range f.nodes() {
		if !strings.Contains(strings.Join(down, " "), host) {
			in = append(in, host)
		}
	}
	t.Logf("back within the new leader's grace period: %v", in)
	expectSameContainers(t, replicasOn(before, in...), now)
	eventually(t, "doctor finds nothing wrong with certificates and clocks", stepTimeout, func() error {
		d, err := f.doctor(t, "vm1")
		if err != nil {
			return err
		}
		for _, host := range f.nodes() {
			for _, check := range []string{"certificate", "root certificate"} {
				if err := d.check(wantFinding{host, check, "ok", ""}); err != nil &&
					!strings.Contains(err.Error(), "has no remedy") {
					return err
				}
			}
		}
		return nil
	})
}

// certificate returns the node's certificate from its disk.
func (f *faultCluster) certificate(t *testing.T, host string) string {
	t.Helper()
	return readFile(t, f.Dir()+"/"+host+"/miniswarm/certificates/swarm-node.crt")
}
