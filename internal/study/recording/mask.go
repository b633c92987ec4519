package recording

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/mask"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file removes or masks private data, such as keys, credentials and variables, in a recording of the leader's
// state and decisions, so that the recording can be shared.

// masker replaces private values by a keyed hash. Equal values stay equal, so the orchestrator finds the same
// differences between specs. The key is not in the recording, so a value cannot be found by guessing.
// Without a key, all values get the same mask.
type masker []byte

func (m masker) text(s string) string {
	if s == "" {
		return ""
	}
	if m == nil {
		return "masked"
	}
	h := hmac.New(sha256.New, m)
	h.Write([]byte(s))
	return "masked-" + hex.EncodeToString(h.Sum(nil)[:8])
}

func (m masker) specs() mask.Func { return m.text }

func maskReasons(decisions []orchestrator.Decision) []orchestrator.Decision {
	decisions = slices.Clone(decisions)
	for i := range decisions {
		decisions[i].Reason = mask.Error(decisions[i].Reason)
	}
	return decisions
}

func (m masker) template(t *cluster.Task) *template {
	return &template{
		Spec: m.specs().TaskSpec(t.Spec), Endpoint: t.Endpoint, RegistryAuth: m.text(t.RegistryAuth),
		ServiceAnnotations: swarm.Annotations{
			Name: t.ServiceAnnotations.Name, Labels: m.specs().Labels(t.ServiceAnnotations.Labels),
		},
	}
}

// object returns what a recording has of an object. A task lacks its template. Of the objects that hold keys, only
// listed fields are copied, so that a new field stays out.
func (m masker) object(o cluster.Object) cluster.Object {
	switch o := o.(type) {
	case *cluster.Cluster:
		c := &cluster.Cluster{}
		c.ID, c.Meta, c.DefaultAddrPool, c.SubnetSize = o.ID, o.Meta, o.DefaultAddrPool, o.SubnetSize
		c.FeatureLevel, c.LastBackup = o.FeatureLevel, o.LastBackup
		c.Spec = swarm.Spec{Orchestration: o.Spec.Orchestration, Dispatcher: o.Spec.Dispatcher}
		c.Spec.Name, c.Spec.Labels = o.Spec.Name, m.specs().Labels(o.Spec.Labels)
		return c
	case *cluster.Secret:
		s := &cluster.Secret{Replaced: o.Replaced}
		s.ID, s.Meta, s.Spec.Name = o.ID, o.Meta, o.Spec.Name
		return s
	case *cluster.Config:
		c := &cluster.Config{Replaced: o.Replaced}
		c.ID, c.Meta, c.Spec.Name = o.ID, o.Meta, o.Spec.Name
		return c
	case *cluster.Node: // its labels stay, because constraints read them
		n := *o
		n.Description.TLSInfo, n.Instance = swarm.TLSInfo{}, ""
		n.Description = cluster.WithWireGuard(n.Description, cluster.WireGuard{Unsupported: n.WireGuard().Unsupported})
		return &n
	case *cluster.Network:
		return m.specs().Network(o)
	case *cluster.Notifier:
		return &cluster.Notifier{ID: o.ID, Meta: o.Meta}
	case *cluster.Release:
		return &cluster.Release{ID: o.ID, Meta: o.Meta, Stack: o.Stack, Number: o.Number}
	case *cluster.Issuer:
		return &cluster.Issuer{ID: o.ID, Meta: o.Meta}
	case *cluster.Certificate:
		return &cluster.Certificate{ID: o.ID, Meta: o.Meta, Name: o.Name}
	case *cluster.Volume, *cluster.Image:
		return o
	case *cluster.Service:
		s := *o
		s.FileRestrictions = nil
		s.Spec, s.RegistryAuth = m.specs().ServiceSpec(s.Spec), m.text(s.RegistryAuth)
		if s.PreviousRegistryAuth = m.text(s.PreviousRegistryAuth); s.PreviousSpec != nil {
			s.PreviousSpec = new(m.specs().ServiceSpec(*s.PreviousSpec))
		}
		if s.UpdateStatus != nil {
			s.UpdateStatus = new(*s.UpdateStatus)
			s.UpdateStatus.Message = mask.Error(s.UpdateStatus.Message)
		}
		if s.UpdateDetails != nil {
			s.UpdateDetails = new(*s.UpdateDetails)
			s.UpdateDetails.Why = mask.Error(s.UpdateDetails.Why)
		}
		return &s
	case *cluster.Task:
		t := *o
		new(template).fill(&t)
		t.Status.Err = mask.Error(t.Status.Err)
		t.Labels, t.NetworksAttachments = m.specs().Labels(t.Labels), slices.Clone(t.NetworksAttachments)
		for i, a := range o.NetworksAttachments {
			n := swarm.Network{ID: a.Network.ID, DriverState: swarm.Driver{Name: a.Network.DriverState.Name}}
			n.Spec.Name, n.Spec.Ingress = a.Network.Spec.Name, a.Network.Spec.Ingress
			t.NetworksAttachments[i].Network = n
		}
		return &t
	}
	return nil
}
