package scheduler

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file extracts a task's static placement rules: those that depend on a node's description, not on its load.
// filter.go checks nodes against them. A new field of rules also belongs in eligibleKey.

// rules are the parts of a task that decide which nodes are eligible. needs says whether the node must allow privileged
// containers, devices or GPUs, and feature which version of miniswarm it must run.
type rules struct {
	constraints []Constraint
	platforms   []swarm.Platform
	plugins     []plugin
	dataPlane   bool // the task needs a data plane
	needs       cluster.Allowance
	feature     cluster.Feature
	spread      []string // the descriptors of the spread preferences that apply
}

// rulesOf parses the rules of a task. As in Swarm, constraints that do not parse exclude no node.
func rulesOf(t *cluster.Task, plugins []plugin, dataPlane bool) rules {
	r := rules{plugins: plugins, dataPlane: dataPlane, needs: cluster.Needs(t.Spec.ContainerSpec), feature: t.Feature()}
	p := t.Spec.Placement
	if p == nil {
		return r
	}
	if cs, err := ParseConstraints(p.Constraints); err == nil {
		r.constraints = cs
	}
	r.platforms = p.Platforms
	for _, s := range p.Preferences {
		if s.Spread == nil {
			continue
		}
		if d := s.Spread.SpreadDescriptor; hasLabelPrefix(d, nodeLabelPrefix) || hasLabelPrefix(d, engineLabelPrefix) {
			r.spread = append(r.spread, d)
		}
	}
	return r
}

// plugin is a driver that a task needs on its node.
type plugin struct{ kind, name string }

// The kinds of plugins, as engines report them.
const (
	pluginVolume  = "Volume"
	pluginNetwork = "Network"
	pluginLog     = "Log"
)

// pluginsOf returns the drivers that the task needs, in the order in which Swarm checks them: volumes, networks, logs.
func pluginsOf(t *cluster.Task) []plugin {
	var ps []plugin
	need := func(kind, name string) {
		if p := (plugin{kind, name}); name != "" && !slices.Contains(ps, p) {
			ps = append(ps, p)
		}
	}
	if c := t.Spec.ContainerSpec; c != nil {
		for i := range c.Mounts {
			m := &c.Mounts[i]
			if m.Type != "volume" || m.VolumeOptions == nil {
				continue
			}
			if driver := m.VolumeOptions.DriverConfig; driver != nil && driver.Name != "local" {
				need(pluginVolume, driver.Name)
			}
		}
	}
	for i := range t.NetworksAttachments {
		// Overlay networks need no plugin: the cluster provides them on every node.
		if name := t.NetworksAttachments[i].Network.DriverState.Name; name != "overlay" {
			need(pluginNetwork, name)
		}
	}
	if d := t.Spec.LogDriver; d != nil && d.Name != "none" {
		need(pluginLog, d.Name)
	}
	return ps
}

// wireGuardPlugin is what tasks on encrypted networks need. Every node has it, unless its miniswarm is too old.
var wireGuardPlugin = plugin{pluginNetwork, "wireguard"}

// withWireGuard adds wireGuardPlugin if the task needs it.
func (a *Accounts) withWireGuard(plugins []plugin, t *cluster.Task) []plugin {
	for id, ingress := range a.encrypted {
		attached := func(n swarm.NetworkAttachmentConfig) bool { return n.Target == id }
		if slices.ContainsFunc(t.Spec.Networks, attached) {
			return append(plugins, wireGuardPlugin)
		}
		if ingress && t.NeedsIngress() { // a spec does not list the ingress network
			return append(plugins, wireGuardPlugin)
		}
	}
	return plugins
}

// hasPlugin reports whether the node's engine has the plugin. It is true for a node that has not described its engine
// yet, and for log plugins if the engine reports none at all.
func hasPlugin(want plugin, n *cluster.Node) bool {
	if want == wireGuardPlugin && !n.WireGuard().Unsupported {
		return true
	}
	e := &n.Description.Engine
	if e.EngineVersion == "" && len(e.Plugins) == 0 &&
		len(cluster.WithFeatureLevel(cluster.WithVolumes(n.Description, nil), cluster.BaseFeatureLevel).Engine.Labels) == 0 {
		return true
	}
	reports := false
	for _, p := range e.Plugins {
		if p.Type != want.kind {
			continue
		}
		if reports = true; p.Name == want.name || p.Name == want.name+":latest" {
			return true
		}
	}
	return want.kind == pluginLog && !reports
}
