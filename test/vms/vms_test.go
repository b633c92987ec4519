package vms

import (
	"testing"
	"time"
)

var (
	vm1      = &machine{number: 1} // ufw, Engine 28.5; creates the cluster
	vm2      = &machine{number: 2} // firewalld, Engine 26.1
	vm3      = &machine{number: 3} // only iptables, Engine 26.1; starts with the old package
	machines = []*machine{vm1, vm2, vm3}
)

// steps run in order on one cluster. The test continues after a failure, unless later steps require that step.
var steps = []struct {
	name     string
	run      func(*testing.T)
	required bool
}{
	{"Boot", func(t *testing.T) { onAll(t, func(t *testing.T, m *machine) { m.boot(t) }) }, true},
	{"Install", install, true},
	{"CreateCluster", createCluster, true},
	{"Prime", deployPrime, true},
	{"VolumeAndDomain", deployJournal, true},
	{"Upgrade", upgrade, false},
	{"Scale", scalePrime, false},
	{"DeployWeb", deployWeb, true},
	{"ContainerAddress", checkContainerAddress, false},
	{"LargeRequests", func(t *testing.T) { onAll(t, checkLargeRequests) }, false},
	{"Neighbors", checkNeighbors, false},
	{"SmallMachine", func(t *testing.T) { onAll(t, checkSmallMachine) }, false},
	{"DockerUser", restrictPorts, false},
	{"ReloadFirewalls", reloadFirewalls, false},
	{"RestartDaemons", restartDaemons, false},
	{"PowerCut", cutLeadersPower, false},
	{"RestartEngines", restartEngines, false},
	{"IPv6", restrictIPv6, false},
	{"SmallMachineAfterRestarts", func(t *testing.T) { onAll(t, checkSmallMachine) }, false},
	{"KernelLog", checkKernelLog, false},
	{"Doctor", checkDoctor, false},
}

func TestVMs(t *testing.T) {
	if imageDir == "" {
		t.Skip("run this test with 'make test-vms'")
	}
	createNetwork(t)
	t.Log("KVM works:", kvmWorks())
	for _, m := range machines {
		m.create(t)
	}
	for _, step := range steps {
		t.Log(time.Now().UTC().Format(time.TimeOnly), step.name) // to find the step in the journals
		if !t.Run(step.name, step.run) && step.required {
			return
		}
	}
}
