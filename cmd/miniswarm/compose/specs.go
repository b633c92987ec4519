package compose

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/docker/cli/cli/compose/convert"
	"github.com/docker/cli/cli/compose/types"
	"github.com/docker/docker/api"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
)

// Specs are the objects that a deployment creates, in the order of their keys. External objects are left out. Services
// refer to networks, secrets and configs by name: the name also stands in for the id.
type Specs struct {
	Services []swarm.ServiceSpec
	Networks []network.CreateRequest
	Secrets  []swarm.SecretSpec
	Configs  []swarm.ConfigSpec
}

// Specs returns the specifications of the stack with the given name. It needs no daemon.
func (s *Stack) Specs(name string) (*Specs, error) {
	namespace, specs := convert.NewNamespace(name), &Specs{}
	var err error
	if specs.Services, err = s.serviceSpecs(namespace); err != nil {
		return nil, err
	}
	used := make(map[string]*types.ServiceNetworkConfig)
	for _, svc := range s.Config.Services {
		if maps.Copy(used, svc.Networks); len(svc.Networks) == 0 {
			used["default"] = nil
		}
	}
	for _, key := range sortedKeys(used) {
		n := s.Config.Networks[key]
		n.Labels, n.Driver = maps.Clone(n.Labels), cmp.Or(n.Driver, "overlay")
		created, _ := convert.Networks(namespace, map[string]types.NetworkConfig{key: n}, map[string]struct{}{key: {}})
		for name, options := range created {
			specs.Networks = append(specs.Networks, network.CreateRequest{Name: name, CreateOptions: options})
		}
	}
	for _, key := range sortedKeys(s.Config.Secrets) {
		secret := s.Config.Secrets[key]
		secret.Labels = maps.Clone(secret.Labels)
		created, err := convert.Secrets(namespace, map[string]types.SecretConfig{key: secret})
		if err != nil {
			return nil, s.errorAt(err.Error(), "secrets", key)
		}
		if data, ok := s.SecretData(key); ok && len(created) > 0 {
			created[0].Data = data
		}
		specs.Secrets = append(specs.Secrets, created...)
	}
	for _, key := range sortedKeys(s.Config.Configs) {
		config := s.Config.Configs[key]
		config.Labels = maps.Clone(config.Labels)
		created, err := convert.Configs(namespace, map[string]types.ConfigObjConfig{key: config})
		if err != nil {
			return nil, s.errorAt(err.Error(), "configs", key)
		}
		if data, ok := s.ConfigData(key); ok && len(created) > 0 {
			created[0].Data = data
		}
		specs.Configs = append(specs.Configs, created...)
	}
	return specs, nil
}

func (s *Stack) serviceSpecs(namespace convert.Namespace) ([]swarm.ServiceSpec, error) {
	// Docker's conversion adds the stack's label to the maps of labels, so it gets copies.
	cfg := *s.Config
	cfg.Volumes = maps.Clone(cfg.Volumes)
	for key, v := range cfg.Volumes {
		v.Labels = maps.Clone(v.Labels)
		cfg.Volumes[key] = v
	}
	var specs []swarm.ServiceSpec
	for _, svc := range s.Config.Services {
		svc.Labels, svc.Deploy.Labels = maps.Clone(svc.Labels), maps.Clone(svc.Deploy.Labels)
		cfg.Services = types.Services{svc}
		converted, err := convert.Services(context.Background(), namespace, &cfg, namesAsIDs{})
		if err != nil {
			return nil, s.Locate(err.Error(), "services", svc.Name)
		}
		spec := converted[svc.Name]
		s.Adjust(svc.Name, &spec)
		specs = append(specs, spec)
	}
	return specs, nil
}

// namesAsIDs answers what Docker's conversion asks the daemon: every secret and config exists, and its id is its name.
type namesAsIDs struct{ client.APIClient }

func (namesAsIDs) ClientVersion() string { return api.DefaultVersion }

func (namesAsIDs) SecretList(_ context.Context, opts swarm.SecretListOptions) (all []swarm.Secret, _ error) {
	for _, name := range opts.Filters.Get("name") {
		all = append(all, swarm.Secret{ID: name, Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Name: name}}})
	}
	return all, nil
}

func (namesAsIDs) ConfigList(_ context.Context, opts swarm.ConfigListOptions) (all []swarm.Config, _ error) {
	for _, name := range opts.Filters.Get("name") {
		all = append(all, swarm.Config{ID: name, Spec: swarm.ConfigSpec{Annotations: swarm.Annotations{Name: name}}})
	}
	return all, nil
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
