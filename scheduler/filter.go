package scheduler

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/plural"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
)

// Filter names one reason to exclude a node. The order is that of Swarm, which stops at the first filter that fails and
// counts that one in its explanation.
type Filter uint8

// The filters, in Swarm's order.
const (
	filterNone Filter = iota
	// FilterReady needs the state READY and the availability active.
	FilterReady
	// FilterResource needs enough free CPU, memory and generic resources.
	FilterResource
	// FilterPlugin needs the drivers of volumes, networks and logs.
	FilterPlugin
	// FilterConstraint needs all placement constraints to match.
	FilterConstraint
	// FilterPlatform needs a platform that the image supports.
	FilterPlatform
	// FilterDataPlane needs a data plane if the task publishes ports on the routing mesh or uses an overlay network.
	// Swarm does not have this filter.
	FilterDataPlane
	// FilterPrivileged, FilterDevices and FilterGPUs need a node that allows these to containers, see
	// [cluster.LabelAllow]. Swarm does not have these filters.
	FilterPrivileged
	FilterDevices
	FilterGPUs
	// FilterHostPort needs the ports that are published in host mode to be free on the node.
	FilterHostPort
	// FilterMaxReplicas needs fewer tasks of the service on the node than the limit per node.
	FilterMaxReplicas
	// FilterFeatureLevel needs a version of miniswarm that has the features of the task. Swarm does not have this
	// filter. It is checked before FilterHostPort.
	FilterFeatureLevel
	// FilterStrategy needs a score from a [ScoreFunc]. Only simulations have this filter.
	FilterStrategy

	filterCount
)

var filterNames = [filterCount]string{
	FilterReady:        "ready",
	FilterResource:     "resource",
	FilterPlugin:       "plugin",
	FilterConstraint:   "constraint",
	FilterPlatform:     "platform",
	FilterDataPlane:    "data-plane",
	FilterPrivileged:   "privileged",
	FilterDevices:      "devices",
	FilterGPUs:         "gpus",
	FilterHostPort:     "host-port",
	FilterMaxReplicas:  "max-replicas",
	FilterFeatureLevel: "feature-level",
	FilterStrategy:     "strategy",
}

var filterCodes = [filterCount]*statuscode.Code{
	FilterReady:        statuscode.NotReady,
	FilterResource:     statuscode.NoResources,
	FilterPlugin:       statuscode.NoPlugin,
	FilterConstraint:   statuscode.Constraints,
	FilterPlatform:     statuscode.Platform,
	FilterDataPlane:    statuscode.NoDataPlane,
	FilterPrivileged:   statuscode.NoPrivileged,
	FilterDevices:      statuscode.NoDevices,
	FilterGPUs:         statuscode.NoGPUs,
	FilterHostPort:     statuscode.HostPort,
	FilterMaxReplicas:  statuscode.MaxReplicas,
	FilterFeatureLevel: statuscode.TooOld,
}

func (f Filter) String() string {
	if f > filterNone && f < filterCount {
		return filterNames[f]
	}
	return "filter(" + strconv.Itoa(int(f)) + ")"
}

// MarshalText returns the filter's name, for JSON.
func (f Filter) MarshalText() ([]byte, error) { return []byte(f.String()), nil }

// UnmarshalText reads a filter's name.
func (f *Filter) UnmarshalText(text []byte) error {
	for i, name := range filterNames {
		if name != "" && name == string(text) {
			*f = Filter(i)
			return nil
		}
	}
	return unknownFilterError(text)
}

// unknownFilterError is an [errors.ErrUnsupported], so that readers can tell a newer version from damaged data.
type unknownFilterError string

func (e unknownFilterError) Error() string {
	return fmt.Sprintf("unknown scheduler filter %q: it may be from a newer version; upgrade miniswarm here", string(e))
}

func (unknownFilterError) Unwrap() error { return errors.ErrUnsupported }

// explanation says that n nodes failed the filter. The texts of Swarm's filters are Swarm's.
func (f Filter) explanation(n int) string {
	if f == filterNone || f >= filterCount {
		return ""
	}
	if f == FilterStrategy { // no real cluster has this text, so it needs no code
		return "the strategy excludes " + plural.Count(n, "node")
	}
	return filterCodes[f].Text(plural.Count(n, "node"))
}

// filterCounts counts nodes by the first filter that they failed.
type filterCounts [filterCount]int

// String returns the failures with Swarm's texts, the most frequent first.
func (c *filterCounts) String() string {
	var fs []Filter
	for f, n := range c {
		if n > 0 {
			fs = append(fs, Filter(f))
		}
	}
	slices.SortStableFunc(fs, func(a, b Filter) int { return cmp.Compare(c[b], c[a]) })
	parts := make([]string, len(fs))
	for i, f := range fs {
		parts[i] = f.explanation(c[f])
	}
	return strings.Join(parts, "; ")
}

// firstFailed returns the first filter that the node's own description fails, filterNone if it passes them.
func (r *rules) firstFailed(n *cluster.Node) Filter {
	for _, p := range r.plugins {
		if !hasPlugin(p, n) {
			return FilterPlugin
		}
	}
	if !meetsAll(r.constraints, n) {
		return FilterConstraint
	}
	if len(r.platforms) > 0 && !slices.ContainsFunc(r.platforms, func(p swarm.Platform) bool {
		return platformMatches(p, n.Description.Platform)
	}) {
		return FilterPlatform
	}
	if r.dataPlane && n.NoDataPlane {
		return FilterDataPlane
	}
	if f := r.firstNotAllowed(n); f != filterNone {
		return f
	}
	if r.feature.Level != 0 && n.FeatureLevel() < r.feature.Level {
		return FilterFeatureLevel
	}
	return filterNone
}

// firstNotAllowed returns the first of the filters privileged, devices and gpus that the node fails.
func (r *rules) firstNotAllowed(n *cluster.Node) Filter {
	if r.needs == (cluster.Allowance{}) {
		return filterNone
	}
	switch allowed := cluster.Allowed(n); {
	case r.needs.Privileged && !allowed.Privileged:
		return FilterPrivileged
	case r.needs.Devices && !allowed.Devices:
		return FilterDevices
	case r.needs.GPUs && !allowed.GPUs:
		return FilterGPUs
	}
	return filterNone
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

// platformMatches reports whether a node of platform have can run an image for platform want. Empty parts of want match
// everything. A node that has not reported its platform can run no image.
func platformMatches(want, have swarm.Platform) bool {
	if have == (swarm.Platform{}) {
		return false
	}
	if want.Architecture != "" && architecture(want.Architecture) != architecture(have.Architecture) {
		return false
	}
	return want.OS == "" || want.OS == have.OS
}

// architecture returns the name that image manifests use for an architecture; kernels use other names for some.
func architecture(name string) string {
	switch name {
	case "x86_64":
		return "amd64"
	case "aarch64":
		return "arm64"
	}
	return name
}

// Reasons returns the filters that an explanation names ([Result.Explanation], also in a task's status). Metrics count
// by them.
func Reasons(explanation string) []Filter {
	if !statuscode.NoSuitableNode.In(explanation) {
		return nil
	}
	var out []Filter
	for f := filterNone + 1; f < filterCount; f++ {
		if filterCodes[f] != nil && filterCodes[f].In(explanation) {
			out = append(out, f)
		}
	}
	return out
}
