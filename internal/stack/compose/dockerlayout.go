package compose

import (
	"cmp"
	"reflect"
	"regexp"
	"strings"

	model "github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/cli/cli/compose/types"
)

// This file converts a loaded stack from the types of the compose-go library into those of the Docker CLI, so that
// 'stack config' prints the same layout as 'docker stack config'.

// dockerVersion matches the versions of the format that docker stack deploy reads.
var dockerVersion = regexp.MustCompile(`^3\.(\d|1[0-3])$`)

// dockerLayout returns the stack in the Docker CLI's types. The result is for printing; service specs are not derived
// from it.
func (s *Stack) dockerLayout() *types.Config {
	cfg := copyAs[types.Config](struct{ Networks, Volumes, Secrets, Configs any }{
		s.networks, s.volumes, s.files["secrets"], s.files["configs"],
	})
	cfg.Version, cfg.Extras = cmp.Or(dockerVersion.FindString(s.RawValue("version")), "3.13"), extensions(s.model)
	if s.Name != "" {
		cfg.Extras["name"] = s.Name
	}
	for _, name := range sortedKeys(s.services) {
		c := s.services[name]
		svc := copyAs[types.ServiceConfig](c.ServiceConfig)
		svc.Extras, svc.ExtraHosts = extensions(c.raw, "build", "pull_policy"), c.extraHosts()
		for key, list := range map[string][]string{"group_add": c.GroupAdd, "dns_opt": c.DNSOpts} {
			if len(list) > 0 {
				svc.Extras[key] = list
			}
		}
		svc.Expose = c.expose()
		svc.DependsOn = each(s.Depends[name], func(d Dependency) string { return d.Service })
		cfg.Services = append(cfg.Services, svc)
	}
	return &cfg
}

func copyAs[T any](from any) (to T) {
	copyFields(reflect.ValueOf(&to).Elem(), reflect.ValueOf(from))
	return to
}

// copyFields copies by the names of fields. compose-go's types descend from Docker's, and few have changed.
func copyFields(to, from reflect.Value) {
	if !from.IsValid() || from.IsZero() {
		return
	}
	from = reflect.Indirect(reflect.ValueOf(from.Interface()))
	if to.Kind() == reflect.Pointer {
		to.Set(reflect.New(to.Type().Elem()))
		to = to.Elem()
	}
	switch v := from.Interface().(type) {
	case model.HostsList, model.DependsOnConfig: // they have lost their order
		return
	case model.External:
		to = to.FieldByName("External")
	case model.NanoCPUs:
		from = reflect.ValueOf(decimal(v))
	case model.DeviceMapping:
		from = reflect.ValueOf(deviceText(v))
	case string:
		if to.CanUint() {
			from = reflect.ValueOf(portNumber(v))
		}
	}
	switch to.Kind() {
	case reflect.Struct:
		for field, f := range to.Fields() {
			name := strings.Replace(field.Name, "Extras", "Extensions", 1)
			if from.Type() == reflect.TypeFor[model.ServiceVolumeImage]() {
				name = "SubPath"
			}
			copyFields(f, from.FieldByName(name))
		}
	case reflect.Slice:
		to.Set(reflect.MakeSlice(to.Type(), from.Len(), from.Len()))
		for i := range from.Len() {
			copyFields(to.Index(i), from.Index(i))
		}
	case reflect.Map:
		to.Set(reflect.MakeMap(to.Type()))
		for key, value := range from.Seq2() {
			item := reflect.New(to.Type().Elem()).Elem()
			copyFields(item, value)
			to.SetMapIndex(key, item)
		}
	default:
		to.Set(from.Convert(to.Type()))
	}
}
