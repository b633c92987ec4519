// Package mask redacts the parts of a spec that may be sensitive, for recordings and for the responses to deploy keys
// and read-only keys.
package mask

import (
	"encoding/json"
	"maps"
	"regexp"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Func returns what stands in the place of a private value.
type Func func(string) string

// privateLabel matches the key of a label that may hold a credential, privateValue such a value.
var (
	privateLabel = regexp.MustCompile(`(?i)pass|pwd|secret|token|key|auth|credential|header|hook|dsn|^miniswarm\.acme\.`)
	privateValue = regexp.MustCompile(`(?i)://[^/]*@|(pass\w*|secret|token|key)\W?[=:]|SWM(TKN|KEY)-|PRIVATE KEY|bearer `)
)

// credentialInText matches a credential that an error quotes, such as an option of a mount. Its groups stay.
var credentialInText = regexp.MustCompile(
	`(?i)((?:pass\w*|secret|token|key)=|SWM(?:TKN|KEY)-)[^\s,;"')]+|(://)[^\s/]+(@)`)

// Error hides credentials in the error of a task. Reasons quote such errors, and get the same result.
func Error(text string) string { return credentialInText.ReplaceAllString(text, "$1$2***$3") }

// Labels masks the labels that look like credentials.
func (m Func) Labels(labels map[string]string) map[string]string {
	out := maps.Clone(labels)
	for key, value := range labels {
		if privateLabel.MatchString(key) || privateValue.MatchString(value) {
			out[key] = m(value)
		}
	}
	return out
}

// options masks the options of a driver. The type of a volume stays, because it says whether the data is on the node.
func (m Func) options(options map[string]string) map[string]string {
	out := maps.Clone(options)
	for key, value := range options {
		if key != "type" {
			out[key] = m(value)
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

// ServiceSpec masks a copy of the spec.
func (m Func) ServiceSpec(spec swarm.ServiceSpec) swarm.ServiceSpec {
	spec.Labels, spec.TaskTemplate = m.Labels(spec.Labels), m.TaskSpec(spec.TaskTemplate)
	return spec
}

// TaskSpec masks variables, commands, options of drivers and private labels in a copy of the spec.
func (m Func) TaskSpec(spec swarm.TaskSpec) swarm.TaskSpec {
	spec = deepCopy(spec)
	if d := spec.LogDriver; d != nil {
		d.Options = m.options(d.Options)
	}
	for i := range spec.Networks {
		spec.Networks[i].DriverOpts = m.Labels(spec.Networks[i].DriverOpts)
	}
	c := spec.ContainerSpec
	if c == nil {
		return spec
	}
	c.Labels = m.Labels(c.Labels)
	for i, pair := range c.Env {
		if name, value, ok := strings.Cut(pair, "="); ok {
			c.Env[i] = name + "=" + m(value)
		}
	}
	commands := [][]string{c.Command, c.Args}
	if h := c.Healthcheck; h != nil && len(h.Test) > 0 {
		commands = append(commands, h.Test[1:]) // the first word is NONE, CMD or CMD-SHELL
	}
	for _, words := range commands {
		for i := range words {
			words[i] = m(words[i])
		}
	}
	for _, mount := range c.Mounts {
		if v := mount.VolumeOptions; v != nil {
			if v.Labels = m.Labels(v.Labels); v.DriverConfig != nil {
				v.DriverConfig.Options = m.options(v.DriverConfig.Options)
			}
		}
	}
	return spec
}

// Network masks a copy of the network.
func (m Func) Network(n *cluster.Network) *cluster.Network {
	n = deepCopy(n)
	n.Spec.Labels, n.DriverState.Options = m.Labels(n.Spec.Labels), m.Labels(n.DriverState.Options)
	if d := n.Spec.DriverConfiguration; d != nil {
		d.Options = m.Labels(d.Options)
	}
	for _, ipam := range []*swarm.IPAMOptions{n.Spec.IPAMOptions, n.IPAMOptions} {
		if ipam != nil {
			ipam.Driver.Options = m.Labels(ipam.Driver.Options)
		}
	}
	return n
}
