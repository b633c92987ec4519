// Package view filters the cluster's state by the permissions (grant) of a deploy key or read-only key. An endpoint
// cannot leak what it never receives.
package view

import (
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/admit"
	"github.com/miniswarm/miniswarm/internal/access/grants"
	"github.com/miniswarm/miniswarm/internal/access/mask"
)

// Hidden stands in the place of a value that a grant may not see.
const Hidden = "(hidden)"

var hide mask.Func = func(s string) string {
	if s == "" {
		return ""
	}
	return Hidden
}

// forDiscovery has the kinds that the routes of [grants.Discovery] read.
var forDiscovery = []cluster.Kind{
	cluster.KindCluster, cluster.KindNode, cluster.KindNetwork, cluster.KindService, cluster.KindTask,
}

// Of returns what g sees of snap. Its own stacks are whole, except for the content of secrets and registry credentials.
// With others, the other stacks are there without their private values; otherwise they are missing.
func Of(snap *cluster.Snapshot, g *cluster.Grant, others bool) *cluster.Snapshot {
	v := viewer{
		grant: g, others: others, networks: map[string]*cluster.Network{}, specs: map[specKey]swarm.ServiceSpec{},
	}
	state, modified := cluster.NewState(), map[cluster.Kind]uint64{}
	for _, k := range cluster.Kinds() {
		modified[k] = snap.Modified(k)
		if grants.IsDiscovery(g) && !slices.Contains(forDiscovery, k) {
			continue
		}
		for o := range snap.Objects(k) {
			if shown := v.object(o); shown != nil {
				state.Restore(shown)
			}
		}
	}
	state.RestoreIndex(snap.Index(), modified)
	return state.Snapshot()
}

// Owns reports whether an object belongs to one of the grant's stacks.
func Owns(g *cluster.Grant, o cluster.Object) bool {
	return slices.Contains(g.Stacks, admit.StackOf(o))
}

type viewer struct {
	grant  *cluster.Grant
	others bool
	// These have what is masked already, because many tasks share it.
	networks map[string]*cluster.Network
	specs    map[specKey]swarm.ServiceSpec
}

// specKey is equal for tasks with the same spec and service.
type specKey struct {
	container *swarm.ContainerSpec
	service   string
	version   swarm.Version
}

// object returns what is shown of o, or nil. A kind that is not listed is not shown.
func (v viewer) object(o cluster.Object) cluster.Object {
	own := Owns(v.grant, o)
	switch o := o.(type) {
	case *cluster.Cluster:
		return clusterOf(o)
	case *cluster.Node: // its labels stay, because constraints read them
		n := *o
		n.Instance = ""
		return &n
	case *cluster.Volume, *cluster.Image:
		return o
	case *cluster.Issuer:
		return &cluster.Issuer{ID: o.ID, Meta: o.Meta, Root: o.Root}
	case *cluster.Certificate:
		c := *o
		c.Key, c.Ordering.Key = nil, nil
		return &c
	// A deployment looks up the networks, secrets and configs that it names as external.
	case *cluster.Network:
		if own {
			return o
		}
		return v.network(o)
	case *cluster.Secret:
		s := *o
		if s.Spec.Data = nil; !own {
			s.Spec.Labels, s.Spec.Driver = HideValues(s.Spec.Labels), nil
		}
		return &s
	case *cluster.Config:
		c := *o
		if !own {
			c.Spec.Labels, c.Spec.Data = HideValues(c.Spec.Labels), nil
		}
		return &c
	}
	if !own && !v.others {
		return nil
	}
	switch o := o.(type) {
	case *cluster.Service:
		s := serviceOf(*o, own)
		if grants.IsDiscovery(v.grant) && !own {
			showTraefiks(s.Spec.Labels, o.Spec.Labels)
		}
		return s
	case *cluster.Task:
		return v.task(*o, own)
	case *cluster.Release:
		return releaseOf(*o, own)
	}
	return nil
}

// showTraefiks restores the labels that are written for Traefik. It would drop a route that lacks one, such as the
// users of a middleware or passHostHeader.
func showTraefiks(shown, all map[string]string) {
	for key, value := range all {
		if strings.HasPrefix(key, "traefik.") {
			shown[key] = value
		}
	}
}

// HideValues hides all labels or options but the name of the stack. In those of a secret, tools keep its digest.
func HideValues(labels map[string]string) map[string]string {
	out := map[string]string{}
	for key, value := range labels {
		if out[key] = value; key != cluster.LabelStack {
			out[key] = hide(value)
		}
	}
	return out
}

// clusterOf copies only listed fields, so that a new one stays out.
func clusterOf(o *cluster.Cluster) *cluster.Cluster {
	c := &cluster.Cluster{
		ClusterInfo: o.ClusterInfo, RootCA: o.RootCA, Epoch: o.Epoch, FeatureLevel: o.FeatureLevel,
		LastBackup: o.LastBackup,
	}
	c.Spec.Labels, c.Spec.TaskDefaults = hide.Labels(o.Spec.Labels), swarm.TaskDefaults{}
	c.Spec.CAConfig = swarm.CAConfig{NodeCertExpiry: o.Spec.CAConfig.NodeCertExpiry}
	return c
}

func serviceOf(s cluster.Service, own bool) *cluster.Service {
	if s.RegistryAuth, s.PreviousRegistryAuth = "", ""; own {
		return &s
	}
	if s.Spec = hide.ServiceSpec(s.Spec); s.PreviousSpec != nil {
		s.PreviousSpec = new(hide.ServiceSpec(*s.PreviousSpec))
	}
	if s.UpdateStatus != nil {
		s.UpdateStatus = new(*s.UpdateStatus)
		s.UpdateStatus.Message = mask.Quotes(s.UpdateStatus.Message)
	}
	if s.UpdateDetails != nil {
		s.UpdateDetails = new(*s.UpdateDetails)
		s.UpdateDetails.Why = mask.Quotes(s.UpdateDetails.Why)
	}
	return &s
}

func (v viewer) task(t cluster.Task, own bool) *cluster.Task {
	t.NetworksAttachments = slices.Clone(t.NetworksAttachments)
	for i, a := range t.NetworksAttachments {
		if n := (&cluster.Network{Network: a.Network}); !Owns(v.grant, n) {
			t.NetworksAttachments[i].Network = v.network(n).Network
		}
	}
	if t.RegistryAuth = ""; own {
		return &t
	}
	key := specKey{t.Spec.ContainerSpec, t.ServiceID, t.SpecVersion}
	spec, known := v.specs[key]
	if !known || t.ServiceID == "" {
		spec = hide.ServiceSpec(swarm.ServiceSpec{Annotations: t.ServiceAnnotations, TaskTemplate: t.Spec})
		v.specs[key] = spec
	}
	t.Spec, t.ServiceAnnotations, t.Labels = spec.TaskTemplate, spec.Annotations, hide.Labels(t.Labels)
	if t.Status.Err != "" {
		t.Status.Err = mask.Quotes(t.Status.Err)
	}
	return &t
}

// network masks a network once. Its table comes before that of the tasks, whose copies may be older.
func (v viewer) network(n *cluster.Network) *cluster.Network {
	if v.networks[n.ID] == nil {
		v.networks[n.ID] = hide.Network(n)
	}
	return v.networks[n.ID]
}

func releaseOf(r cluster.Release, own bool) *cluster.Release {
	if r.Logins = nil; own {
		return &r
	}
	r.Services, r.Networks, r.Reason = slices.Clone(r.Services), nil, mask.Quotes(r.Reason)
	for i, spec := range r.Services {
		r.Services[i] = hide.ServiceSpec(spec)
	}
	return &r
}

var infoFields = strings.Fields(`ID Name OSType OSVersion OperatingSystem KernelVersion Architecture NCPU MemTotal
	ServerVersion Driver LoggingDriver CgroupDriver CgroupVersion SystemTime Containers ContainersRunning
	ContainersPaused ContainersStopped Images MemoryLimit SwapLimit CpuCfsPeriod CpuCfsQuota CPUShares CPUSet PidsLimit
	OomKillDisable IPv4Forwarding LiveRestoreEnabled IndexServerAddress`)

// ShowsInfo reports whether grants see a field of the engine's /info. Proxies and mirrors may have passwords.
func ShowsInfo(field string) bool { return slices.Contains(infoFields, field) }
