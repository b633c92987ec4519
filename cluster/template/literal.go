package template

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
)

// This file tells Swarm's templates from those that a Compose file passes to a program, such as "{{ title }}".

// swarmField matches a field of [Context], but not a field of something else, as in .Alert.Node.
var swarmField = regexp.MustCompile(`(^|\W)\.(Service|Node|Task)\b`)

// namesField reports whether the action at the start of a text, without its opening braces, names a field of Swarm's.
func namesField(text string) bool {
	action, _, _ := strings.Cut(text, "}}")
	return swarmField.MatchString(action)
}

// EscapeForeign rewrites the values that [Context.Expand] would refuse, so that actions which name none of Swarm's
// fields expand to themselves.
func EscapeForeign(spec *swarm.ServiceSpec) {
	var c Context
	c.Service.Labels = spec.Labels
	container := spec.TaskTemplate.ContainerSpec
	container.Hostname = c.escape(container.Hostname)
	for i, variable := range container.Env {
		if name, value, ok := strings.Cut(variable, "="); ok {
			container.Env[i] = name + "=" + c.escape(value)
		}
	}
	for i := range container.Mounts {
		m := &container.Mounts[i]
		m.Target = c.escape(m.Target)
		if m.Type == mount.TypeBind { // a volume's name cannot have braces, so there they are a mistake
			m.Source = c.escape(m.Source)
		}
		if o := m.VolumeOptions; o != nil {
			o.Labels = c.escapeValues(o.Labels)
			if o.DriverConfig != nil {
				o.DriverConfig.Options = c.escapeValues(o.DriverConfig.Options)
			}
		}
	}
}

func (c *Context) escapeValues(in map[string]string) map[string]string {
	out := maps.Clone(in)
	for key, value := range in {
		out[key] = c.escape(value)
	}
	return out
}

func (c *Context) escape(value string) string {
	if _, err := c.plain(value); err == nil {
		return value
	}
	parts := strings.Split(value, "{{")
	for i := 1; i < len(parts); i++ {
		if !namesField(parts[i]) {
			parts[i] = `"{{"}}` + parts[i]
		}
	}
	escaped := strings.Join(parts, "{{")
	if _, err := c.plain(escaped); err != nil {
		return value // the error must be about what the user wrote
	}
	return escaped
}

// Literal returns the text that a container gets for a value in a spec. ok is false if the value names one of Swarm's
// fields, or is malformed.
func Literal(value string) (text string, ok bool) {
	if slices.ContainsFunc(strings.Split(value, "{{")[1:], namesField) {
		return "", false
	}
	text, err := new(Context).plain(value)
	return text, err == nil
}
