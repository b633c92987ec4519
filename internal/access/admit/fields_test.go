package admit

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// refusedFields are the fields that somebody has decided against. What is below them needs no decision.
var refusedFields = map[string]string{
	"swarm.ServiceSpec":             "Networks",
	"swarm.TaskSpec":                "PluginSpec NetworkAttachmentSpec",
	"swarm.Resources":               "GenericResources",
	"swarm.NetworkAttachmentConfig": "DriverOpts",
	"swarm.ContainerSpec":           "Sysctls",
	"swarm.Privileges":              "CredentialSpec SELinuxContext Seccomp AppArmor",
	"swarm.ConfigReference":         "Runtime",
	"mount.Mount":                   "BindOptions ImageOptions ClusterOptions",
	"mount.Driver":                  "Options",
	"swarm.NetworkSpec":             "Ingress ConfigFrom",
	"swarm.IPAMOptions":             "Configs",
	"swarm.SecretSpec":              "Driver",
}

func TestEveryFieldIsClassified(t *testing.T) {
	seen := map[string]bool{}
	var allowed, refused int
	var walk func(reflect.Type)
	walk = func(typ reflect.Type) {
		switch typ.Kind() {
		case reflect.Pointer, reflect.Slice:
			walk(typ.Elem())
		case reflect.Map, reflect.Interface, reflect.Array:
			if typ != reflect.TypeFor[map[string]string]() {
				t.Errorf("the check does not look into a %s", typ)
			}
		}
		if typ.Kind() != reflect.Struct || seen[typ.String()] {
			return
		}
		seen[typ.String()] = true
		yes, no := strings.Fields(allowedFields[typ.String()]), strings.Fields(refusedFields[typ.String()])
		allowed, refused = allowed+len(yes), refused+len(no)
		if len(yes)+len(no) > typ.NumField() {
			t.Errorf("%s has fewer fields than are listed", typ)
		}
		for field := range typ.Fields() {
			switch {
			case slices.Contains(yes, field.Name):
				walk(field.Type)
			case !slices.Contains(no, field.Name):
				t.Errorf("nobody has decided whether a key may set %s.%s: list it in allowedFields or refusedFields",
					typ, field.Name)
			default:
				v := reflect.New(typ).Elem()
				if fill(v.FieldByName(field.Name)); unlisted("", v) == nil {
					t.Errorf("%s.%s is not refused", typ, field.Name)
				}
			}
		}
	}
	for _, spec := range []any{swarm.ServiceSpec{}, swarm.NetworkSpec{}, swarm.SecretSpec{}, swarm.ConfigSpec{}} {
		walk(reflect.TypeOf(spec))
	}
	for name := range allowedFields {
		if !seen[name] {
			t.Errorf("no spec has a %s", name)
		}
	}
	t.Logf("%d fields are allowed, and %d refused", allowed, refused)
}

func fill(v reflect.Value) {
	switch typ := v.Type(); typ.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(typ.Elem()))
	case reflect.Slice:
		v.Set(reflect.MakeSlice(typ, 1, 1))
	case reflect.Map:
		v.Set(reflect.ValueOf(map[string]string{"a": "b"}))
	default:
		v.SetBool(true)
	}
}

func TestEverySettingIsClassified(t *testing.T) {
	refused := []*settings.Setting{settings.Devices, settings.GPUs, settings.Privileged, settings.Socket}
	all := slices.Concat(settings.Of(settings.Service), settings.Of(settings.Container))
	for _, s := range all {
		f := checkLabels("Labels", "shop", map[string]string{s.Label: "x"}, serviceLabels...)
		if s.Scope == settings.Container {
			f = checkContainer("shop", &swarm.ContainerSpec{Labels: map[string]string{s.Label: "x"}})
		}
		if (f != nil) != slices.Contains(refused, s) {
			t.Errorf("nobody has decided whether a key may set %s: list it in serviceLabels, or here", s.Label)
		}
	}
	t.Logf("%d settings are allowed and %d refused, and all %d of the cluster and the nodes", len(all)-len(refused),
		len(refused), len(settings.Of(settings.Cluster))+len(settings.Of(settings.Node)))
}

func TestKeysGetADomainnameButNoRuntime(t *testing.T) {
	check := func(label, value string) *denial {
		return checkContainer("shop", &swarm.ContainerSpec{Labels: map[string]string{label: value}})
	}
	if f := check(cluster.LabelDomainname, "example.org"); f != nil {
		t.Errorf("domainname is refused: %v", f)
	}
	if check(cluster.LabelGPUs, cluster.GPURequests{Runtime: "nvidia"}.Label()) == nil {
		t.Error("a key may choose the runtime")
	}
}
