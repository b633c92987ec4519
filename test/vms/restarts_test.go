package vms

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
)

// upgrade installs the new package on vm3, while its client keeps opening connections. A restricted port is
// closed before and afterward.
func upgrade(t *testing.T) {
	const version = `miniswarm version --format '{{range .Server.Components}}{{.Name}} {{println .Version}}{{end}}' |
		grep ^miniswarm`
	if old := vm3.run(t, version); old == vm1.run(t, version) {
		t.Errorf("vm3 already runs %s, so there is nothing to upgrade", old)
	}
	outside := route{stranger, vm3.ipv4()}
	outside.assertDropped(t, primePort)
	withoutDisruption(t, func() {
		installPackage(t, vm3, "new.deb")
		if got, want := vm3.run(t, version), vm1.run(t, version); got != want {
			t.Errorf("vm3's daemon is %s, want %s", got, want)
		}
		checkJournal(t)
	})
	outside.assertDropped(t, primePort)
}

func restartDaemons(t *testing.T) {
	withoutDisruption(t, func() {
		awaitManagers(t)
		for _, m := range machines {
			m.run(t, "systemctl restart miniswarm")
			// Until the new daemon is back, new connections avoid its replicas, and it has not applied its rules.
			eventually(t, func() error {
				_, err := m.try("miniswarm node ls", nil)
				return err
			})
			awaitManagers(t)
		}
		onAll(t, checkDockerUser)
	})
}

// withoutDisruption checks that a restart of daemons fails no request through vm3, and restarts no container.
func withoutDisruption(t *testing.T, restart func()) {
	before := runningContainers(t)
	ctx, cancel := context.WithCancel(t.Context())
	var client errgroup.Group
	client.Go(func() error {
		for ; ctx.Err() == nil; time.Sleep(250 * time.Millisecond) {
			if _, err := through(vm3).get(primeURL); err != nil {
				return fmt.Errorf("a request failed at %s: %w", time.Now().UTC().Format(time.TimeOnly), err)
			}
		}
		return nil
	})
	defer func() {
		cancel()
		if err := client.Wait(); err != nil {
			t.Error(err)
		}
	}()
	restart()
	awaitManagers(t)
	if after := runningContainers(t); after != before {
		t.Errorf("the containers changed from\n%sto\n%s", before, after)
	}
}

func runningContainers(t *testing.T) (list string) {
	for _, m := range machines {
		list += m.run(t, "docker inspect --format '"+m.String()+" {{.Name}} {{.State.StartedAt}}' $(docker ps -q)") + "\n"
	}
	return list
}

func restartEngines(t *testing.T) {
	onAll(t, func(t *testing.T, m *machine) {
		// A slow engine abandons its shutdown, and may then be unable to start the same container again.
		m.run(t, "docker rm -f plain; systemctl restart docker")
		runPlainContainer(t, m)
	})
	checkPrime(t, 4)
	onAll(t, checkDockerUser)
	checkJournal(t)
}

// cutLeadersPower checks that the other machines replace the leader and its replicas, and that it returns unattended.
func cutLeadersPower(t *testing.T) {
	checkPrime(t, 4)
	leader := awaitManagers(t)
	t.Log("the leader is", leader)
	survivors := slices.DeleteFunc(slices.Clone(machines), func(m *machine) bool { return m == leader })
	t.Run("KernelLog", checkKernelLog) // the power cut erases it
	if !strings.Contains(leader.run(t, "docker ps"), primeService) {
		t.Error("the leader has no replica for the others to replace")
	}
	leader.run(t, "journalctl --sync")
	checkJournal(t)
	leader.cutPower()
	t.Run("Failover", func(t *testing.T) {
		for _, m := range survivors {
			eventually(t, func() error { return through(m).reaches(primeURL, 4) })
		}
		survivors[0].run(t, "miniswarm node update --label-add power=off "+leader.String()) // needs a new leader
	})
	leader.boot(t)
	awaitManagers(t)
	if rule, unsaved := dockerUserRules[leader]; unsaved {
		leader.run(t, rule)
	}
	checkPrime(t, 4)
	checkJournal(t)
	checkDockerUser(t, leader)
}
