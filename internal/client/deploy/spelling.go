package deploy

import (
	"cmp"
	"encoding/json"
	"maps"
	"path"
	"reflect"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// keepEquivalentValues prevents needless rolling updates: where a value of the new spec is equivalent to the deployed
// one but written differently, it keeps the deployed form. For example, Docker's loader sorts some merged lists,
// repeats items and keeps the slash of "/data/".
func keepEquivalentValues(spec *swarm.ServiceSpec, deployed swarm.ServiceSpec) {
	c, old := spec.TaskTemplate.ContainerSpec, deployed.TaskTemplate.ContainerSpec
	if c == nil || old == nil {
		return
	}
	if len(c.Mounts) == len(old.Mounts) { // the engine refuses a repeated mount
		keepSet(&c.Mounts, old.Mounts, func(m *mount.Mount) {
			m.Target, m.BindOptions = path.Clean(m.Target), cmp.Or(m.BindOptions, &mount.BindOptions{})
			if m.Type == mount.TypeBind {
				m.Source = path.Clean(m.Source)
			}
		})
	}
	keepSet(&c.Secrets, old.Secrets, func(p **swarm.SecretReference) {
		if ref := **p; ref.File != nil && !path.IsAbs(ref.File.Name) {
			ref.File = new(*ref.File)
			ref.File.Name, *p = path.Join("/run/secrets", ref.File.Name), &ref
		}
	})
	keepSet(&c.Configs, old.Configs, nil)
	keepSet(&c.Hosts, old.Hosts, nil)
	keepSet(&c.Groups, old.Groups, nil)
	if c.DNSConfig != nil && old.DNSConfig != nil {
		keepRepeats(&c.DNSConfig.Nameservers, old.DNSConfig.Nameservers)
		keepRepeats(&c.DNSConfig.Search, old.DNSConfig.Search)
		keepRepeats(&c.DNSConfig.Options, old.DNSConfig.Options)
	}
	if p, old := spec.TaskTemplate.Placement, deployed.TaskTemplate.Placement; p != nil && old != nil {
		keepSet(&p.Constraints, old.Constraints, nil)
		keepRepeats(&p.Preferences, old.Preferences)
	}
	if r, old := spec.TaskTemplate.Resources, deployed.TaskTemplate.Resources; r != nil && old != nil {
		if r.Limits != nil && old.Limits != nil {
			keepDigits(&r.Limits.NanoCPUs, old.Limits.NanoCPUs)
		}
		if r.Reservations != nil && old.Reservations != nil {
			keepDigits(&r.Reservations.NanoCPUs, old.Reservations.NanoCPUs)
		}
	}
	if spec.EndpointSpec != nil && deployed.EndpointSpec != nil {
		keepSet(&spec.EndpointSpec.Ports, deployed.EndpointSpec.Ports, func(p *swarm.PortConfig) {
			p.Protocol, p.PublishMode = cmp.Or(p.Protocol, "tcp"), cmp.Or(p.PublishMode, "ingress")
		})
	}
	was, _ := cluster.ParseExtras(old.Labels) // the cluster has accepted them
	if now, err := cluster.ParseExtras(c.Labels); err == nil && reflect.DeepEqual(now, was) {
		c.Labels = maps.Clone(c.Labels)
		for _, label := range []string{cluster.LabelDevices, cluster.LabelGPUs} {
			if c.Labels[label] != "" {
				c.Labels[label] = old.Labels[label]
			}
		}
	}
}

// keepDigits keeps the digits of a number of CPUs that compose-go's float32 loses.
func keepDigits(nano *int64, old int64) {
	if float32(float64(*nano)/1e9) == float32(float64(old)/1e9) {
		*nano = old
	}
}

// keepSet keeps the old list if it has the same items in any order. normalize may be nil.
func keepSet[T any](list *[]T, old []T, normalize func(*T)) {
	a, b := distinctItems(*list, normalize), distinctItems(old, normalize)
	slices.Sort(a)
	slices.Sort(b)
	if len(a) > 0 && slices.Equal(a, b) {
		*list = old
	}
}

// keepRepeats keeps the old list if it differs only by repeated items.
func keepRepeats[T any](list *[]T, old []T) {
	if slices.Equal(distinctItems(*list, nil), distinctItems(old, nil)) {
		*list = old
	}
}

// distinctItems returns the items as the API has them, without repetitions.
func distinctItems[T any](list []T, normalize func(*T)) (texts []string) {
	seen := make(map[string]bool)
	for _, item := range list {
		if normalize != nil {
			normalize(&item)
		}
		data, _ := json.Marshal(item) // the types of the API can be encoded
		if text := string(data); !seen[text] {
			seen[text], texts = true, append(texts, text)
		}
	}
	return texts
}
