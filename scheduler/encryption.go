package scheduler

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// wireGuardPlugin is what tasks on encrypted networks need. Every node has it, unless its miniswarm is too old.
var wireGuardPlugin = plugin{pluginNetwork, "wireguard"}

// withWireGuard adds wireGuardPlugin if the task needs it.
func (a *Accounts) withWireGuard(plugins []plugin, t *cluster.Task) []plugin {
	for id, ingress := range a.encrypted {
		attached := func(n swarm.NetworkAttachmentConfig) bool { return n.Target == id }
		if slices.ContainsFunc(t.Spec.Networks, attached) || ingress && t.NeedsIngress() {
			return append(plugins, wireGuardPlugin)
		}
	}
	return plugins
}
