package vms

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const (
	// comparedImage is built on each machine. Pulls fail at once, because nothing listens there.
	comparedImage = "localhost:5000/witness"
	// A visitor arrives at each visitInterval whether the last one got a response or not, and waits for visitTimeout.
	visitInterval, visitTimeout = 200 * time.Millisecond, 5 * time.Second
)

// orchestrator has the commands in which Docker Swarm and miniswarm differ.
type orchestrator struct{ name, program, init, token, join string }

var orchestrators = []orchestrator{
	{"miniswarm", "miniswarm", "miniswarm init", "miniswarm token", "miniswarm join"},
	{"Swarm", "docker", "docker swarm init", "docker swarm join-token", "docker swarm join"},
}

// TestAgainstSwarm counts the failed requests of both routing meshes, with default settings. Swarm's needs IPVS, which
// the kernel of a lab may lack. vm1 is the manager, and clients use vm1 and vm2.
func TestAgainstSwarm(t *testing.T) {
	if imageDir == "" {
		t.Skip("run this test with 'make test-vms VM_TEST=TestAgainstSwarm'")
	}
	createNetwork(t)
	for _, o := range orchestrators {
		t.Run(o.name, func(t *testing.T) {
			o.createCluster(t)
			o.countFailures(t)
		})
	}
}

func (o orchestrator) createCluster(t *testing.T) {
	for _, m := range machines {
		m.create(t)
	}
	onAll(t, func(t *testing.T, m *machine) {
		m.boot(t)
		m.upload(t, outDir+"/witness", "image/witness")
		m.upload(t, "testdata/healthcheck.Dockerfile", "image/Dockerfile")
		m.run(t, "ln -f /opt/engine-28.5/* /usr/sbin; systemctl start docker; docker build -t "+comparedImage+" image")
		if o.program == "miniswarm" {
			installPackage(t, m, "new.deb")
		}
	})
	vm1.run(t, o.init+" --advertise-addr "+vm1.ipv4())
	token := vm1.run(t, o.token+" -q worker")
	for _, m := range []*machine{vm2, vm3} {
		m.run(t, o.join+" --token "+token+" "+vm1.ipv4()+":2377")
	}
}

func (o orchestrator) countFailures(t *testing.T) {
	// The commands would poll while they wait, which overloads an emulated manager.
	change := func(command string, replicas int) {
		vm1.run(t, o.program+" "+command)
		awaitReplicas(t, replicas, nil)
	}
	count := func(event string, do func()) {
		failed, all := countVisits(t, do)
		t.Logf("| %s | %s | %d of %d |", o.name, event, failed, all)
	}
	change("service create --detach --no-resolve-image --name web --replicas 3 --publish "+webPort+":8000 "+
		comparedImage, 3)
	count("Rolling update", func() {
		vm1.run(t, o.program+" service update --detach --env-add VERSION=2 web")
		eventually(t, func() error {
			status, err := vm1.try(o.program+" service inspect --format '{{.UpdateStatus.State}}' web", nil)
			if err == nil && status != "completed" {
				return fmt.Errorf("the update is %s", status)
			}
			return err
		})
	})
	count("Scaling", func() {
		change("service scale --detach web=6", 6)
		change("service scale --detach web=3", 3)
	})
	count("Drain", func() {
		expectReplicas(t, vm3, 1)
		vm1.run(t, o.program+" node update --availability drain vm3")
		awaitReplicas(t, 3, vm3)
	})
	vm1.run(t, o.program+" node update --availability active vm3")
	change("service scale --detach web=4", 4)
	count("Power cut", func() {
		expectReplicas(t, vm3, 1)
		vm3.cutPower()
		awaitReplicas(t, 4, vm3)
	})
}

func expectReplicas(t *testing.T, m *machine, want int) {
	if ids := strings.Fields(m.run(t, "docker ps --quiet")); len(ids) != want {
		t.Fatalf("%s has the containers %v, but a fair comparison needs %d", m, ids, want)
	}
}

// awaitReplicas waits until exactly that many healthy containers run, none of them on the excluded machine, and clients
// reach all of them.
func awaitReplicas(t *testing.T, want int, excluded *machine) {
	eventually(t, func() error {
		var states string
		for _, m := range machines {
			if m.qemu == nil {
				continue
			}
			own := m.run(t, "docker ps --format '{{.Status}}'")
			if m == excluded && own != "" {
				return fmt.Errorf("%s still has containers: %s", m, own)
			}
			states += own + "\n"
		}
		if strings.Count(states, "Up ") != want || strings.Count(states, "(healthy)") != want {
			return fmt.Errorf("want %d healthy containers, got:\n%s", want, states)
		}
		return errors.Join(through(vm1).reaches(webURL, want), through(vm2).reaches(webURL, want))
	})
}

// countVisits sends requests during an event. Half of them open a new connection, and half reuse one.
func countVisits(t *testing.T, event func()) (failed, all int64) {
	var failures, visits atomic.Int64
	var visitors sync.WaitGroup
	defer visitors.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for _, m := range []*machine{vm1, vm2} {
		for _, newConnections := range []bool{true, false} {
			client := &http.Client{Timeout: visitTimeout, Transport: &http.Transport{DisableKeepAlives: newConnections}}
			defer client.CloseIdleConnections()
			visitors.Go(func() {
				for ; ctx.Err() == nil; time.Sleep(visitInterval) {
					visits.Add(1)
					visitors.Go(func() {
						if err := visit(client, m); err != nil && failures.Add(1) <= 3 {
							t.Logf("%s, new connection: %t: %v", time.Now().UTC().Format(time.TimeOnly), newConnections, err)
						}
					})
				}
			})
		}
	}
	event()
	stop()
	visitors.Wait()
	return failures.Load(), visits.Load()
}

func visit(client *http.Client, m *machine) error {
	response, err := client.Get("http://" + m.ipv4() + ":" + webPort)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s returned %s", m, response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}
