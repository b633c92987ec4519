package ingress

import (
	"slices"
	"strings"
	"sync"
	"time"
)

// DOCKER-USER is the iptables chain in which administrators filter traffic to containers. It must apply only to
// clients' packets on the node where they enter the cluster. This file keeps the mesh's ACCEPT rules (exceptions) for
// all its other traffic at the top of that chain. The connection marks are defined in firewallchain.go.

// clusterTraffic exempts the cluster's own traffic from DOCKER-USER after the engine has moved its jump to the top of
// FORWARD, until the daemon moves the mesh's jump in front again.
var clusterTraffic = []exception{
	{dockerUserChain, "-m connmark " + anyMeshMark, "-m connmark ! " + enteredHereMark, accept},
	{dockerUserChain, "-m connmark " + enteredHereMark, "-m conntrack --ctdir REPLY", accept},
}

// editingPause is how long DOCKER-USER must stay unchanged before the mesh reorders it. Administrators insert and
// delete rules by number, so the numbers must not change between their commands.
const editingPause = time.Minute

// dockerUserOrder returns clusterTraffic to the top of DOCKER-USER after other rules were inserted above it.
type dockerUserOrder struct {
	mu        sync.Mutex
	displaced []string // the chain's rules, or nil if the exceptions are first
	since     time.Time
}

// due reports whether changes should be called.
func (o *dockerUserOrder) due(now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.displaced != nil && now.Sub(o.since) >= editingPause
}

func (o *dockerUserOrder) reset() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.displaced = nil
}

// changes takes the chain's rules, and returns lines for iptables-restore if it is time to reorder them.
func (o *dockerUserOrder) changes(rules []string, now time.Time) (lines string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for i, rule := range rules {
		if strings.Contains(rule, exceptionComment) && !onlyExceptions(rules[:i]) {
			lines += "-D " + dockerUser + " " + rule + "\n-I " + dockerUser + " " + rule + "\n"
		}
	}
	switch {
	case lines == "":
		o.displaced = nil
	case !slices.Equal(rules, o.displaced):
		o.displaced, o.since = rules, now
	case now.Sub(o.since) >= editingPause:
		o.displaced = nil
		return lines
	}
	return ""
}

func onlyExceptions(rules []string) bool {
	return !slices.ContainsFunc(rules, func(rule string) bool { return !strings.Contains(rule, exceptionComment) })
}
