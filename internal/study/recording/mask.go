package recording

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// masker replaces private values by a keyed hash. Equal values stay equal, so the orchestrator finds the same
// differences between specs. The key is not in the recording, so a value cannot be found by guessing.
type masker []byte

func (m masker) text(s string) string {
	if s == "" {
		return ""
	}
	h := hmac.New(sha256.New, m)
	h.Write([]byte(s))
	return "masked-" + hex.EncodeToString(h.Sum(nil)[:8])
}

// privateLabel matches the key of a label that may hold a credential, privateValue such a value.
var (
	privateLabel = regexp.MustCompile(`(?i)pass|pwd|secret|token|key|auth|credential|header|hook|dsn|^miniswarm\.acme\.`)
	privateValue = regexp.MustCompile(`(?i)://[^/]*@|(pass\w*|secret|token|key)\W?[=:]|SWM(TKN|KEY)-|PRIVATE KEY|bearer `)
)

// credentialInText matches a credential that an error quotes, such as an option of a mount. Its groups stay.
var credentialInText = regexp.MustCompile(
	`(?i)((?:pass\w*|secret|token|key)=|SWM(?:TKN|KEY)-)[^\s,;"')]+|(://)[^\s/]+(@)`)

// maskError hides credentials in the error of a task. Reasons quote such errors, and get the same result.
func maskError(text string) string { return credentialInText.ReplaceAllString(text, "$1$2***$3") }

func maskReasons(decisions []orchestrator.Decision) []orchestrator.Decision {
	decisions = slices.Clone(decisions)
	for i := range decisions {
		decisions[i].Reason = maskError(decisions[i].Reason)
	}
	return decisions
}

func (m masker) labels(labels map[string]string) map[string]string {
	out := maps.Clone(labels)
	for key, value := range labels {
		if privateLabel.MatchString(key) || privateValue.MatchString(value) {
			out[key] = m.text(value)
		}
	}
	return out
}

// options masks the options of a driver. The type of a volume stays, because it says whether the data is on the node.
func (m masker) options(options map[string]string) map[string]string {
	out := maps.Clone(options)
	for key, value := range options {
		if key != "type" {
			out[key] = m.text(value)
		}
	}
	return out
}

// deepCopy returns v as a reader of its JSON gets it. Docker's specs always have a JSON form.
func deepCopy[T any](v T) (c T) {
	text, _ := json.Marshal(v)
	_ = json.Unmarshal(text, &c)
	return c
}

func (m masker) serviceSpec(spec swarm.ServiceSpec) swarm.ServiceSpec {
	spec.Labels, spec.TaskTemplate = m.labels(spec.Labels), m.taskSpec(spec.TaskTemplate)
	return spec
}

func (m masker) taskSpec(spec swarm.TaskSpec) swarm.TaskSpec {
	spec = deepCopy(spec)
	if d := spec.LogDriver; d != nil {
		d.Options = m.options(d.Options)
	}
	for i := range spec.Networks {
		spec.Networks[i].DriverOpts = m.labels(spec.Networks[i].DriverOpts)
	}
	c := spec.ContainerSpec
	if c == nil {
		return spec
	}
	c.Labels = m.labels(c.Labels)
	for i, pair := range c.Env {
		if name, value, ok := strings.Cut(pair, "="); ok {
			c.Env[i] = name + "=" + m.text(value)
		}
	}
	commands := [][]string{c.Command, c.Args}
	if h := c.Healthcheck; h != nil && len(h.Test) > 0 {
		commands = append(commands, h.Test[1:]) // the first word is NONE, CMD or CMD-SHELL
	}
	for _, words := range commands {
		for i := range words {
			words[i] = m.text(words[i])
		}
	}
	for _, mount := range c.Mounts {
		if v := mount.VolumeOptions; v != nil {
			if v.Labels = m.labels(v.Labels); v.DriverConfig != nil {
				v.DriverConfig.Options = m.options(v.DriverConfig.Options)
			}
		}
	}
	return spec
}

func (m masker) template(t *cluster.Task) *template {
	return &template{
		Spec: m.taskSpec(t.Spec), Endpoint: t.Endpoint, RegistryAuth: m.text(t.RegistryAuth),
		ServiceAnnotations: swarm.Annotations{Name: t.ServiceAnnotations.Name, Labels: m.labels(t.ServiceAnnotations.Labels)},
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
		c.Spec.Name, c.Spec.Labels = o.Spec.Name, m.labels(o.Spec.Labels)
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
		return m.network(o)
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
		s.Spec, s.RegistryAuth = m.serviceSpec(s.Spec), m.text(s.RegistryAuth)
		if s.PreviousRegistryAuth = m.text(s.PreviousRegistryAuth); s.PreviousSpec != nil {
			s.PreviousSpec = new(m.serviceSpec(*s.PreviousSpec))
		}
		if s.UpdateStatus != nil {
			s.UpdateStatus = new(*s.UpdateStatus)
			s.UpdateStatus.Message = maskError(s.UpdateStatus.Message)
		}
		if s.UpdateDetails != nil {
			s.UpdateDetails = new(*s.UpdateDetails)
			s.UpdateDetails.Why = maskError(s.UpdateDetails.Why)
		}
		return &s
	case *cluster.Task:
		t := *o
		new(template).fill(&t)
		t.Status.Err = maskError(t.Status.Err)
		t.Labels, t.NetworksAttachments = m.labels(t.Labels), slices.Clone(t.NetworksAttachments)
		for i, a := range o.NetworksAttachments {
			n := swarm.Network{ID: a.Network.ID, DriverState: swarm.Driver{Name: a.Network.DriverState.Name}}
			n.Spec.Name, n.Spec.Ingress = a.Network.Spec.Name, a.Network.Spec.Ingress
			t.NetworksAttachments[i].Network = n
		}
		return &t
	}
	return nil
}

func (m masker) network(n *cluster.Network) *cluster.Network {
	n = deepCopy(n)
	n.Spec.Labels, n.DriverState.Options = m.labels(n.Spec.Labels), m.labels(n.DriverState.Options)
	if d := n.Spec.DriverConfiguration; d != nil {
		d.Options = m.labels(d.Options)
	}
	for _, ipam := range []*swarm.IPAMOptions{n.Spec.IPAMOptions, n.IPAMOptions} {
		if ipam != nil {
			ipam.Driver.Options = m.labels(ipam.Driver.Options)
		}
	}
	return n
}
