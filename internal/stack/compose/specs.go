package compose

import (
	"cmp"
	"maps"
	"slices"

	model "github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// The labels by which Docker's commands know a stack.
const (
	// LabelStack has the name of the stack that an object belongs to.
	LabelStack = cluster.LabelStack
	// LabelImage has the image of a service as the files name it, without the digest that a deployment adds.
	LabelImage = "com.docker.stack.image"
)

// Specs are the objects that a deployment creates, in the order of their keys. External objects are left out. Services
// refer to networks, secrets and configs by name: the name also stands in for the id.
type Specs struct {
	Services []swarm.ServiceSpec
	Networks []network.CreateRequest
	Secrets  []swarm.SecretSpec
	Configs  []swarm.ConfigSpec
}

// ServicesAndNetworks is [Stack.Specs] without secrets and configs, whose files it does not read.
func (s *Stack) ServicesAndNetworks(name string) (*Specs, error) {
	specs, used := &Specs{}, make(map[string]*model.ServiceNetworkConfig)
	for _, key := range sortedKeys(s.services) {
		c := converter{*s.services[key], name}
		if specs.Services = append(specs.Services, c.spec()); c.err != nil {
			return nil, c.err
		}
		maps.Copy(used, c.networksOrDefault())
	}
	for _, key := range sortedKeys(used) {
		if n := s.networks[key]; !n.External {
			specs.Networks = append(specs.Networks, networkSpec(name, s.nameOf(name, "networks", key), n))
		}
	}
	return specs, nil
}

// Specs returns the specifications of the stack with the given name. It needs no daemon.
func (s *Stack) Specs(name string) (*Specs, error) {
	specs, err := s.ServicesAndNetworks(name)
	if err != nil {
		return nil, err
	}
	for _, section := range []string{"secrets", "configs"} {
		type content struct{ key, data string }
		byName := make(map[string]content)
		for _, key := range sortedKeys(s.files[section]) {
			o := s.files[section][key]
			if o.External {
				continue
			}
			data, isGiven := s.data(section, key)
			if !isGiven && o.Driver == "" {
				if data, err = readWhole(o.File); err != nil {
					return nil, s.errorAt(err.Error(), section, key, "file")
				}
			}
			meta := swarm.Annotations{Name: s.nameOf(name, section, key), Labels: stackLabels(name, o.Labels)}
			if other, ok := byName[meta.Name]; ok && other.data != string(data) {
				text := section + "." + other.key + " has the same name but different content: rename one of the two"
				return nil, s.errorAt(text, section, key, "name")
			}
			byName[meta.Name] = content{key, string(data)}
			if t := driver(o.TemplateDriver, nil); section == "configs" {
				specs.Configs = append(specs.Configs, swarm.ConfigSpec{Annotations: meta, Data: data, Templating: t})
			} else {
				specs.Secrets = append(specs.Secrets, swarm.SecretSpec{
					Annotations: meta, Data: data, Templating: t, Driver: driver(o.Driver, o.DriverOpts),
				})
			}
		}
	}
	return specs, nil
}

func networkSpec(stack, name string, n model.NetworkConfig) network.CreateRequest {
	o := network.CreateOptions{
		Driver: cmp.Or(n.Driver, "overlay"), Options: n.DriverOpts, Labels: stackLabels(stack, n.Labels),
		Internal: n.Internal, Attachable: n.Attachable, EnableIPv6: n.EnableIPv6,
	}
	if n.Ipam.Driver != "" || len(n.Ipam.Config) > 0 {
		subnet := func(p *model.IPAMPool) network.IPAMConfig { return network.IPAMConfig{Subnet: p.Subnet} }
		o.IPAM = &network.IPAM{Driver: n.Ipam.Driver, Config: each(n.Ipam.Config, subnet)}
	}
	return network.CreateRequest{Name: name, CreateOptions: o}
}

func driver(name string, options map[string]string) *swarm.Driver {
	if name == "" {
		return nil
	}
	return &swarm.Driver{Name: name, Options: options}
}

func stackLabels(stack string, labels model.Labels) map[string]string {
	return maps.Clone(labels).Add(LabelStack, stack)
}

// nameOf returns the name that an object has in the cluster.
func (s *Stack) nameOf(stack, section, key string) string {
	name := s.writtenName(stack, section, key)
	switch {
	case section == "networks":
		return shortened(stack, withoutDots(name))
	case section != "volumes" && len(name) > maxContentName:
		return shortened(stack, name)
	}
	return name
}

// writtenName returns the name that Compose gives an object.
func (s *Stack) writtenName(stack, section, key string) string {
	own, _ := mapping(mapping(s.model[section])[key])["name"].(string)
	return cmp.Or(own, stack+"_"+key)
}

// KeyOf returns the key below a section, such as "networks", of the object that has a name in the cluster.
func (s *Stack) KeyOf(stack, section, name string) string {
	for _, key := range sortedKeys(mapping(s.model[section])) {
		if s.nameOf(stack, section, key) == name {
			return key
		}
	}
	return defaultNetwork // no other object may be undeclared
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
