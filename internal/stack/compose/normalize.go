package compose

import (
	"cmp"
	"os"
	"slices"
	"strings"

	model "github.com/compose-spec/compose-go/v2/types"
)

// This file is the last step of loading a stack. The model is the untyped result of merging all Compose files with the
// compose-go library. Compose has several spellings for many settings, and normalizing reduces each to one. A note is a
// warning for the user, with a file and line.

// normalize decodes the merged model into compose-go's types, and leaves each setting in one form that services have.
func (s *Stack) normalize() error {
	var first error
	for _, section := range []string{"services", "networks", "volumes", "secrets", "configs"} {
		objects := mapping(s.model[section])
		for _, key := range sortedKeys(objects) {
			first = cmp.Or(first, s.normalizeObject(section, key, mapping(objects[key])))
			if first != nil && !s.opts.SkipInterpolation {
				return first
			}
		}
	}
	if !isBlank(s.model["jobs"]) {
		first = cmp.Or(first, s.errorAt(notForServices+": "+keysByPath["jobs"].Explanation, "jobs"))
	}
	first = cmp.Or(first, s.replaceDots())
	s.resolveAliases()
	s.noteLongNames()
	s.noteAssumptions()
	for _, key := range sortedKeys(s.services) { // the conversion has errors and notes too
		c := converter{*s.services[key], s.Name}
		c.spec()
		c.checkNetworkOptions()
		c.noteExternalAccess()
		first = cmp.Or(first, c.err)
	}
	return cmp.Or(first, s.resolveDependencies())
}

// mapping returns a value of the model as a mapping, or nil.
func mapping(value any) map[string]any {
	m, _ := value.(map[string]any)
	return m
}

// extensions returns the keys of an object that begin with x-, and the other keys that are named.
func extensions(object map[string]any, others ...string) map[string]any {
	found := make(map[string]any)
	for key, value := range object {
		if strings.HasPrefix(key, "x-") && key != model.SecretConfigXValue || slices.Contains(others, key) {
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

func (s *Stack) normalizeObject(section, key string, raw map[string]any) error {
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
			s.noteOnce(last, differs("miniswarm merges these settings with those in an earlier file",
				"docker stack deploy would drop the earlier file's settings"))
		}
	}
	externalName := func(name string) string { // an external object does not get the stack's prefix
		raw["name"] = cmp.Or(name, key)
		return cmp.Or(name, key)
	}
	switch o := object.(type) {
	case *model.ServiceConfig:
		o.Name = key
		return s.addService(o, raw)
	case *model.NetworkConfig:
		if o.External {
			*o = model.NetworkConfig{Name: externalName(o.Name), External: true}
		}
		o.Extensions = extensions(raw, "enable_ipv6")
		s.normalizeNetwork(key, o)
		s.networks[key] = *o
	case *model.VolumeConfig:
		if o.External {
			*o = model.VolumeConfig{Name: externalName(o.Name), External: true}
		}
		o.Extensions = extensions(raw)
		s.volumes[key] = *o
	case *model.FileObjectConfig:
		if o.External {
			o.Name = externalName(o.Name)
		}
		o.Extensions, s.files[section][key] = extensions(raw), o
		err := s.findContent(section, key, o, raw)
		content, isGiven := s.data(section, key)
		if (err != nil || isGiven && len(content) == 0) && !s.isUsed(section, key) {
			delete(s.files[section], key) // it may be meant for a profile that is not active
			s.note(s.find(section, key), "ignored: it has no content, and no service of this deployment uses it")
			return nil
		}
		return err
	}
	return nil
}

// isUsed reports whether a service that is deployed has a secret or config.
func (s *Stack) isUsed(section, key string) bool {
	isSecret := func(r model.ServiceSecretConfig) bool { return r.Source == key }
	isConfig := func(r model.ServiceConfigObjConfig) bool { return r.Source == key }
	for _, c := range s.services {
		hasConfig := slices.ContainsFunc(c.Configs, isConfig) || orZero(c.CredentialSpec).Config == key
		if section == "secrets" && slices.ContainsFunc(c.Secrets, isSecret) || section == "configs" && hasConfig {
			return true
		}
	}
	return false
}

func (s *Stack) normalizeNetwork(key string, n *model.NetworkConfig) {
	if n.Driver == "bridge" {
		n.Driver = "overlay"
		s.note(s.find("networks", key, "driver"),
			"bridge is read as overlay, because the services may run on several nodes")
	}
	n.Ipam.Config = slices.DeleteFunc(n.Ipam.Config, func(pool *model.IPAMPool) bool {
		isOff := strings.Contains(pool.Subnet, ":") && n.EnableIPv6 != nil && !*n.EnableIPv6
		if isOff {
			s.note(s.findWord(pool.Subnet, "networks", key, "ipam"), "ignored: enable_ipv6 is false")
		}
		return isOff
	})
}

// findContent chooses the source of a secret or config. Its file is the empty one if the content is in the Compose file
// or in the environment.
func (s *Stack) findContent(section, key string, o *model.FileObjectConfig, raw map[string]any) error {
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
	case bool(o.External), o.Driver != "":
		o.File = ""
	case source == "file" && s.opts.SkipContents:
	case source == "file":
		f, err := os.Open(o.File)
		if err != nil {
			return at.error(err.Error())
		}
		return f.Close()
	case source == "content":
		o.File, o.Extensions[source], s.contents[[2]string{section, key}] = os.DevNull, at.value, at.value
	case source == "environment":
		content, ok := cmp.Or(raw[model.SecretConfigXValue], raw["content"]).(string)
		delete(raw, "content")
		if !ok && !s.opts.SkipContents {
			return at.error("the variable " + o.Environment + " is not set: export it, or add it to .env")
		}
		o.File, o.Extensions[source], s.contents[[2]string{section, key}] = os.DevNull, o.Environment, content
	default:
		return at.error("has no content: set the key file, environment or external (for a config, also content)")
	}
	return nil
}
