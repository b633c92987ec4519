package compose

import (
	"cmp"
	"os"
	"regexp"
	"slices"
	"strings"

	model "github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/cli/cli/compose/convert"
	"github.com/docker/cli/cli/compose/types"
)

// dockerVersion matches the versions of the format that docker stack deploy reads.
var dockerVersion = regexp.MustCompile(`^3\.(\d|1[0-3])$`)

// convert fills in Config and Depends from the merged model.
func (s *Stack) convert() error {
	s.Config = &types.Config{
		Version:  cmp.Or(dockerVersion.FindString(s.RawValue("version")), "3.13"),
		Networks: make(map[string]types.NetworkConfig),
		Volumes:  make(map[string]types.VolumeConfig),
		Secrets:  make(map[string]types.SecretConfig),
		Configs:  make(map[string]types.ConfigObjConfig),
		Extras:   extensions(s.model),
	}
	if s.Name != "" {
		s.Config.Extras["name"] = s.Name
	}
	var first error
	for _, section := range []string{"services", "networks", "volumes", "secrets", "configs"} {
		objects := mapping(s.model[section])
		for _, key := range sortedKeys(objects) {
			first = cmp.Or(first, s.convertObject(section, key, mapping(objects[key])))
			if first != nil && !s.opts.SkipInterpolation {
				return first
			}
		}
	}
	if _, err := s.serviceSpecs(convert.NewNamespace(s.Name)); err != nil {
		return err
	}
	return cmp.Or(first, s.resolveDependencies())
}

// mapping returns a value of the model as a mapping, or nil.
func mapping(value any) map[string]any {
	m, _ := value.(map[string]any)
	return m
}

// extensions returns the keys of an object that begin with x-.
func extensions(object map[string]any) map[string]any {
	found := make(map[string]any)
	for key, value := range object {
		if strings.HasPrefix(key, "x-") && key != model.SecretConfigXValue {
			found[key] = value
		}
	}
	return found
}

// decodeObject returns an object of the model in compose-go's type for its section.
func decodeObject(section string, value any) (object any, err error) {
	switch section {
	case "services":
		return decodeService(mapping(value))
	case "networks":
		object = new(model.NetworkConfig)
	case "volumes":
		object = new(model.VolumeConfig)
	case "secrets", "configs":
		object = new(model.FileObjectConfig)
	default:
		return nil, nil
	}
	return object, decode(value, object)
}

func (s *Stack) convertObject(section, key string, raw map[string]any) error {
	object, err := decodeObject(section, raw)
	if err != nil && s.opts.SkipInterpolation {
		return err
	} else if err != nil {
		return s.locateLoadError(err, section, key)
	}
	if found := s.findAll(section, key); section != "services" && len(found) > 1 && len(s.opts.Files) > 1 {
		last := found[len(found)-1]
		isEarlier := func(k string) bool { return s.find(section, key, k).file != last.file }
		if slices.ContainsFunc(sortedKeys(raw), isEarlier) {
			s.noteOnce(last, "merged with the earlier declaration; docker stack deploy replaces it")
		}
	}
	switch o := object.(type) {
	case *model.ServiceConfig:
		o.Name, s.services[key] = key, o
		return s.convertService(o, raw)
	case *model.NetworkConfig:
		s.Config.Networks[key] = s.convertNetwork(key, o, raw)
	case *model.VolumeConfig:
		v := types.VolumeConfig{
			Name: o.Name, Driver: o.Driver, DriverOpts: o.DriverOpts, Labels: types.Labels(o.Labels),
		}
		if o.External {
			v = types.VolumeConfig{Name: cmp.Or(o.Name, key), External: external}
		}
		v.Extras = extensions(raw)
		s.Config.Volumes[key] = v
	case *model.FileObjectConfig:
		converted, err := s.convertContent(section, key, o, raw)
		if section == "secrets" {
			s.Config.Secrets[key] = types.SecretConfig(converted)
		} else {
			s.Config.Configs[key] = types.ConfigObjConfig(converted)
		}
		return err
	}
	return nil
}

var external = types.External{External: true}

func (s *Stack) convertNetwork(key string, n *model.NetworkConfig, raw map[string]any) types.NetworkConfig {
	if n.External {
		return types.NetworkConfig{Name: cmp.Or(n.Name, key), External: external, Extras: extensions(raw)}
	}
	if n.Driver == "bridge" {
		n.Driver = "overlay"
		s.note(s.find("networks", key, "driver"),
			"bridge is read as overlay, because the services may run on several nodes")
	}
	out := types.NetworkConfig{
		Name: n.Name, Driver: n.Driver, DriverOpts: n.DriverOpts, Internal: n.Internal, Attachable: n.Attachable,
		Labels: types.Labels(n.Labels), Ipam: types.IPAMConfig{Driver: n.Ipam.Driver}, Extras: extensions(raw),
	}
	for _, pool := range n.Ipam.Config {
		if strings.Contains(pool.Subnet, ":") {
			s.note(s.findWord(pool.Subnet, "networks", key, "ipam"), "ignored: "+onlyIPv4)
		} else {
			out.Ipam.Config = append(out.Ipam.Config, &types.IPAMPool{Subnet: pool.Subnet})
		}
	}
	return out
}

// convertContent converts a secret or config. Docker's deployment can only read content from a file: it gets an empty
// one if the content is in the Compose file or in the environment.
func (s *Stack) convertContent(
	section, key string, o *model.FileObjectConfig, raw map[string]any,
) (types.FileObjectConfig, error) {
	out := types.FileObjectConfig{
		Name: o.Name, Labels: types.Labels(o.Labels), Driver: o.Driver, DriverOpts: o.DriverOpts,
		TemplateDriver: o.TemplateDriver, Extras: extensions(raw),
	}
	source, at := "", s.find(section, key) // of several sources, the last one counts
	for _, p := range s.places[section+"."+key] {
		switch name := strings.TrimPrefix(p.path, section+"."+key+"."); name {
		case "file", "content", "environment":
			if raw[name] != nil {
				source, at = name, p
			}
		}
	}
	switch {
	case bool(o.External):
		out.Name, out.External = cmp.Or(o.Name, key), external
	case o.Driver != "":
	case source == "file":
		out.File = o.File
		f, err := os.Open(o.File)
		if err != nil {
			return out, at.error(err.Error())
		}
		return out, f.Close()
	case source == "content":
		out.File, out.Extras[source], s.contents[[2]string{section, key}] = os.DevNull, at.value, at.value
	case source == "environment":
		content, ok := cmp.Or(raw[model.SecretConfigXValue], raw["content"]).(string)
		delete(raw, "content")
		if !ok {
			return out, at.error("the variable " + o.Environment + " is not set")
		}
		out.File, out.Extras[source], s.contents[[2]string{section, key}] = os.DevNull, o.Environment, content
	default:
		return out, at.error("has no content: set file, environment or external")
	}
	return out, nil
}
