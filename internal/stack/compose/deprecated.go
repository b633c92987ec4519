package compose

import (
	"cmp"
	"slices"

	model "github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster/template"
)

// Where is the old name of Position.
//
// Deprecated: use Position.
func (s *Stack) Where(path ...string) string { return s.Position(path...) }

// Written is the old name of RawValue.
//
// Deprecated: use RawValue.
func (s *Stack) Written(path ...string) string { return s.RawValue(path...) }

// Adjust adds the settings that Docker's conversion has no fields for to a service's specification. service is the name
// in the file.
//
// Deprecated: use Specs.
func (s *Stack) Adjust(service string, spec *swarm.ServiceSpec) {
	svc, c := s.services[service], spec.TaskTemplate.ContainerSpec
	if svc == nil || c == nil {
		return
	}
	svc.addOptions(c)
	own := converter{*svc, cmp.Or(spec.Labels[LabelStack], s.Name)}
	hasDot := func(a swarm.NetworkAttachmentConfig) bool { return a.Target != withoutDots(a.Target) }
	if svc.NetworkMode != "" || len(svc.linkedAs) > 0 || service != withoutDots(service) ||
		slices.ContainsFunc(spec.TaskTemplate.Networks, hasDot) {
		spec.TaskTemplate.Networks = own.attachments()
	}
	if service != withoutDots(service) {
		spec.Name = ServiceName(own.stackName, service)
	}
	if spec.Labels != nil {
		svc.addAliasLabel(spec.Labels)
	}
	c.Mounts = append(c.Mounts, each(svc.executable, own.mount)...)
	if slices.ContainsFunc(svc.Ports, func(p model.ServicePortConfig) bool { return p.HostIP != "" }) {
		spec.EndpointSpec = own.endpoint()
	}
	for _, m := range each(svc.Volumes, own.mount) {
		if i := slices.IndexFunc(c.Mounts, func(o mount.Mount) bool { return o.Target == m.Target }); i >= 0 {
			c.Mounts[i].BindOptions, c.Mounts[i].TmpfsOptions = m.BindOptions, m.TmpfsOptions
		}
	}
	template.EscapeForeign(spec)
}

// ConfigData returns the content of a config that comes from the Compose file itself or from the environment.
//
// Deprecated: use Specs.
func (s *Stack) ConfigData(name string) ([]byte, bool) { return s.data("configs", name) }

// SecretData returns the content of a secret that comes from the environment.
//
// Deprecated: use Specs.
func (s *Stack) SecretData(name string) ([]byte, bool) { return s.data("secrets", name) }
